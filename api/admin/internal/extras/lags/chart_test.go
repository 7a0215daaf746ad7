package lags

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/history"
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

type deadBroker struct{ Brokers }

func (deadBroker) Ranges(context.Context, []string) (lag.Ranges, error) {
	return nil, errors.New("down")
}

type fixedSamples []history.LogSample

func (s fixedSamples) LogSamples(context.Context, string) ([]history.LogSample, error) {
	return slices.Clone(s), nil
}

func (fixedSamples) SampleSpacing(time.Duration) time.Duration { return 2 * time.Minute }

func TestMeasure(t *testing.T) { synctest.Test(t, testMeasure) }

func testMeasure(t *testing.T) {
	now := time.Now().UnixMilli()
	b := steadyBroker{zero: now - 120*minute}
	at := func(minutes, offset int64, topicID byte) point {
		return point{b.zero + minutes*minute, positions{{Topic: "t"}: {offset, [16]byte{topicID}}}}
	}
	// In these samples, the end grows by perMinute.
	sampled := func(from, to, start, perMinute int64, topicID byte) (all fixedSamples) {
		for m := from; m <= to; m += 2 {
			all = append(all, history.LogSample{At: b.zero + m*minute, TopicID: [16]byte{topicID}, Starts: []int64{start}, Ends: []int64{m * perMinute}})
		}
		return all
	}
	for _, c := range []struct {
		name          string
		brokers       Brokers
		samples       fixedSamples
		points        []point
		want, unknown string
	}{
		{"no samples", b, nil, []point{at(40, 40, 1), at(50, 40, 0), at(100, 40, 1), at(110, 40, 1), at(120, 40, 1)}, "0/0 10/10 60/60 60/70 60/80", ""},
		{"deleted records without samples", b, nil, []point{at(10, 5, 1)}, "-", endsDeleted},
		{"an earlier topic without samples", b, nil, []point{at(30, 25, 2)}, "-", topicsGone},
		{"beyond the end", b, sampled(0, 40, 0, 1, 1), []point{at(30, 500, 1)}, "-", beyondEnd},
		{"deleted records", b, sampled(0, 40, 0, 1, 1), []point{at(10, 5, 1), at(11, 5, 1), at(31, 5, 1), at(50, 40, 1)}, "5/4 6/5 26/25 10/10", ""},
		{"records that were already lost", b, sampled(8, 40, 8, 1, 1), []point{at(12, 5, 1)}, "4/3", ""},
		{"the group had read everything", b, sampled(0, 40, 0, 1, 1), []point{at(11, 10, 1)}, "0/0", ""},
		{"no broker, and a hole", deadBroker{}, append(sampled(0, 20, 0, 1, 1), sampled(60, 80, 0, 1, 1)...),
			[]point{at(11, 5, 1), at(40, 5, 1), at(70, 5, 1), at(90, 5, 1)}, "6/5 - 65/64 -", "down"},
		{"an earlier topic", b, append(sampled(0, 30, 0, 2, 2), sampled(70, 90, 20, 1, 1)...),
			[]point{at(29, 25, 2), at(29, 25, 0), at(50, 25, 0), at(80, 25, 2), at(80, 40, 0)}, "33/16 33/16 - - 40/40", topicsGone},
	} {
		logs := &Logs{Brokers: c.brokers, HasAges: func() bool { return true }, PastAges: &timeline.Finder{Brokers: b}}
		points, unknown := (&Service{Logs: logs}).measure(t.Context(), c.samples, c.points, nil, now)
		var got []string
		for _, p := range points {
			if p.Records == nil {
				got = append(got, "-")
			} else {
				got = append(got, fmt.Sprint(*p.Records, "/", *p.Seconds/60))
			}
		}
		if strings.Join(got, " ") != c.want || unknown != c.unknown {
			t.Errorf("%s: records/minutes: %s, not %s; %s", c.name, got, c.want, unknown)
		}
	}
}
