package lag

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// stampedSource has one group, and one partition whose records are kept for a day.
type stampedSource struct {
	group   Scanned
	records []timeline.Record
}

func (*stampedSource) Shards() int { return 1 }
func (*stampedSource) Prepare()    {}

func (*stampedSource) Investigate(*Snapshot, Ranges, Evidence) Evidence {
	return Evidence{RecordRetention: map[string]Setting{"t": {Time: 24 * time.Hour}}}
}

func (s *stampedSource) Scan(_ int, visit func(Scanned)) error { visit(s.group); return nil }

func (s *stampedSource) Reread(_ time.Time, _ []Suspect, visit func(Scanned)) error {
	return s.Scan(0, visit)
}

func (s *stampedSource) end() int64 { return int64(len(s.records)) }

func (s *stampedSource) Ranges([]string) (Ranges, error) {
	return Ranges{"t": {0: {End: s.end()}}}, nil
}

func (s *stampedSource) Lines(queries []timeline.Query) []*timeline.Line {
	return (&timeline.Finder{Brokers: s}).Find(context.Background(), queries)
}

func (*stampedSource) Search(context.Context, map[timeline.Partition]int64) map[timeline.Partition]timeline.Record {
	return nil
}

func (s *stampedSource) Read(_ context.Context, spans map[timeline.Partition]timeline.Span) map[timeline.Partition]timeline.Chunk {
	p := timeline.Partition{Topic: "t"}
	return map[timeline.Partition]timeline.Chunk{p: {Records: s.records[spans[p].Offset:], Next: s.end(), Stable: s.end()}}
}

// workload returns the numbers of records that are written and can be read in a second. If none can be read, the member is away.
type workload func(second int) (written, read int64)

// play runs for ten minutes, and returns the seconds at which the group had each finding. The member commits every five seconds.
func (w workload) play(t *testing.T, age time.Duration, scrapeEvery int) map[diagnosis.Kind][]int {
	found := map[diagnosis.Kind][]int{}
	synctest.Test(t, func(t *testing.T) {
		c, s := &Cache{}, &stampedSource{group: Scanned{ID: "g", Offsets: []entity.Offset{{Topic: "t"}}}}
		c.Fresh(t.Context(), s)
		var position int64
		for second := 1; second <= 600; second++ {
			time.Sleep(time.Second)
			written, read := w(second)
			if members := int(min(read, 1)); members != s.group.Members {
				s.group.Members, s.group.Rebalanced = members, time.Now()
			}
			position = min(position+read, s.end())
			if second%5 == 0 && read > 0 && position > s.group.Offsets[0].Offset {
				s.group.Committed, s.group.Offsets = time.Now(), []entity.Offset{{Topic: "t", Partition: 0, Offset: position, Committed: time.Now().UnixMilli()}}
			}
			for range written {
				s.records = append(s.records, timeline.Record{Offset: s.end(), Timestamp: time.Now().Add(-age).UnixMilli()})
			}
			if second%scrapeEvery != 0 {
				continue
			}
			snapshot := c.Fresh(t.Context(), s)
			g, _ := snapshot.Find(0, "g")
			for _, f := range diagnosis.Diagnose(new(snapshot.Facts(&g)), g.At()) {
				found[f.Kind] = append(found[f.Kind], second)
			}
		}
	})
	return found
}

func TestFindingsIgnoreTimestamps(t *testing.T) {
	healthy := map[string]workload{
		"steady": func(int) (int64, int64) { return 2, 10 },
		"bursts": func(second int) (int64, int64) {
			if second%180 == 0 {
				return 400, 10
			}
			return 0, 10
		},
		"restarts": func(second int) (int64, int64) {
			if second%150 > 110 {
				return 2, 0
			}
			return 2, 10
		},
	}
	slow := workload(func(int) (int64, int64) { return 4, 2 })
	for _, every := range []int{2, 15, 60} {
		want := slow.play(t, 0, every)[diagnosis.FallingBehind]
		if len(want) < 400/every {
			t.Errorf("scrapes every %d s: the slow consumer falls behind only at %v", every, want)
		}
		for _, age := range []time.Duration{0, 5 * time.Minute, 23 * time.Hour, -time.Hour} {
			for name, w := range healthy {
				if found := w.play(t, age, every); len(found) > 0 {
					t.Errorf("%s, age %v, scrapes every %d s: %v", name, age, every, found)
				}
			}
			if got := slow.play(t, age, every)[diagnosis.FallingBehind]; !slices.Equal(got, want) {
				t.Errorf("age %v, scrapes every %d s: the slow consumer falls behind at %v, not at %v", age, every, got, want)
			}
		}
	}
}

func TestArrivalsStaySmallAndTrue(t *testing.T) {
	const seconds = 86_400
	var a arrivals
	for second := int64(1); second <= seconds; second++ {
		a = a.with(Range{End: second}, second*1000, second*1000)
	}
	for offset := range int64(seconds) {
		if s := a.of(offset); s.after > offset*1000 || s.by <= offset*1000 {
			t.Fatalf("offset %d has the span %v", offset, s)
		}
	}
	if len(a.spans) > 40 {
		t.Errorf("a day has %d spans", len(a.spans))
	}
	if a = a.with(Range{End: 2 * seconds, TopicID: [16]byte{1}}, a.askedAt, a.askedAt); len(a.spans) != 1 {
		t.Errorf("a new topic has %d spans", len(a.spans))
	}
}
