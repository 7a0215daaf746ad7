package lags

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/timeline"
)

// steadyBroker has a partition with the offsets from 20 to 99. Their timestamps are a minute apart.
type steadyBroker struct {
	Brokers
	zero int64 // the time of offset 0
}

const minute = 60_000

func (steadyBroker) Ranges(context.Context, []string) (lag.Ranges, error) {
	return lag.Ranges{"t": {0: {Start: 20, End: 100, TopicID: [16]byte{1}}}}, nil
}

func (b steadyBroker) Search(_ context.Context, asked map[timeline.Partition]int64) map[timeline.Partition]timeline.Record {
	p := timeline.Partition{Topic: "t"}
	offset := max((asked[p]-b.zero+minute-1)/minute, 20)
	if offset >= 100 {
		offset = -1
	}
	return map[timeline.Partition]timeline.Record{p: {Offset: offset, Timestamp: b.zero + offset*minute}}
}

func (steadyBroker) Read(context.Context, map[timeline.Partition]timeline.Span) map[timeline.Partition]timeline.Chunk {
	return nil
}

func TestMeasure(t *testing.T) { synctest.Test(t, testMeasure) }

func testMeasure(t *testing.T) {
	now := time.Now().UnixMilli()
	b := steadyBroker{zero: now - 120*minute}
	at := func(minutes, offset int64, topicID byte) point {
		return point{b.zero + minutes*minute, positions{{Topic: "t"}: {offset, [16]byte{topicID}}}}
	}
	logs := &Logs{Brokers: b, HasAges: func() bool { return true }, PastAges: &timeline.Finder{Brokers: b}}
	points, unknown := (&Service{Logs: logs}).measure(t.Context(), []point{
		at(10, 5, 1),  // the records of that time are deleted
		at(30, 25, 2), // the topic was created again
		at(40, 40, 1), at(50, 40, 0), at(100, 40, 1), at(110, 40, 1), at(120, 40, 1),
	}, nil, now)
	var got []string
	for _, p := range points {
		if p.Records == nil {
			got = append(got, "-")
		} else {
			got = append(got, fmt.Sprint(*p.Records, "/", *p.Seconds/60))
		}
	}
	if want := "- - 0/0 10/10 60/60 60/70 60/80"; strings.Join(got, " ") != want || unknown != "" {
		t.Errorf("records/minutes: %s, not %s; %s", got, want, unknown)
	}
}
