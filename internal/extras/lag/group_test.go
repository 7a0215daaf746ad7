package lag

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// steadySource has one group. Its two partitions have got a record each second since an hour before the test began.
type steadySource struct {
	began      time.Time
	group      Scanned
	start      int64 // of partition 0
	lacksFirst bool  // the end of partition 0 is unknown
}

func (*steadySource) Shards() int { return 1 }

func (s *steadySource) Scan(_ int, visit func(Scanned)) error { visit(s.group); return nil }

func (s *steadySource) Reread(_ time.Time, _ []Suspect, visit func(Scanned)) error {
	return s.Scan(0, visit)
}

func (s *steadySource) end() int64 { return 3600 + int64(time.Since(s.began).Seconds()) }

func (s *steadySource) Ranges([]string) (Ranges, error) {
	ranges := Ranges{"t": {0: {Start: s.start, End: s.end()}, 1: {End: s.end()}}}
	if s.lacksFirst {
		delete(ranges["t"], 0)
	}
	return ranges, nil
}

func (s *steadySource) Lines(queries []timeline.Query) []*timeline.Line {
	return (&timeline.Finder{Brokers: s}).Find(context.Background(), queries)
}

func (s *steadySource) Search(_ context.Context, asked map[timeline.Partition]int64) map[timeline.Partition]timeline.Record {
	found, first := map[timeline.Partition]timeline.Record{}, s.began.Add(-time.Hour).UnixMilli()
	for p, at := range asked {
		offset := max(at-first+999, 0) / 1000
		if p.Number == 0 {
			offset = max(offset, s.start)
		}
		found[p] = timeline.Record{Offset: offset, Timestamp: first + offset*1000}
	}
	return found
}

func (*steadySource) Read(context.Context, map[timeline.Partition]timeline.Span) map[timeline.Partition]timeline.Chunk {
	return nil
}

func TestTrendAndStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const none = -1 << 62
		c, s := &Cache{}, &steadySource{began: time.Now()}
		for i, step := range []struct {
			first               int64 // the offset in partition 0; partition 1 has no lag
			isEmpty, lacksFirst bool
			change              int64
			age, stalled        time.Duration // in seconds
		}{
			{first: 3000, change: none, age: 600, stalled: 1},
			{first: 3000, change: 60, age: 620, stalled: 21}, // commits in the other partition do not hide the stall
			{first: 3000, change: 60, age: 640, stalled: 41},
			{first: 3000, change: 60, age: 660, isEmpty: true},
			{first: 3140, change: -150, age: 540, stalled: 1},
			{first: 3140, change: none, lacksFirst: true}, // a failed broker is no trend
			{first: 3140, change: none, age: 580, stalled: 1},
		} {
			committed := time.Now().Add(-time.Second).UnixMilli()
			s.lacksFirst, s.group = step.lacksFirst, Scanned{ID: "g", Offsets: []entity.Offset{{Topic: "t", Partition: 0, Offset: step.first, Committed: committed}, {Topic: "t", Partition: 1, Offset: s.end(), Committed: committed}}}
			if !step.isEmpty {
				s.group.Members = 1
			}
			g, _ := c.Fresh(t.Context(), s).Find(0, "g")
			change, isKnown := g.Change()
			if !isKnown {
				change = none
			}
			stalled := g.Stalled()
			if age, _ := g.Age(); change != step.change || age != int64(step.age)*1000 || stalled != step.stalled*time.Second {
				t.Errorf("step %d: change %d, age %d ms, stalled for %v", i, change, age, stalled)
			}
			time.Sleep(20 * time.Second)
		}
	})
}

// busySource has a group that commits the end of each partition just before the scan sees it.
type busySource struct{ steadySource }

func (s *busySource) Scan(_ int, visit func(Scanned)) error {
	time.Sleep(time.Minute)
	visit(Scanned{ID: "g", Offsets: []entity.Offset{{Topic: "t", Partition: 0, Offset: s.end()}, {Topic: "t", Partition: 1, Offset: s.end()}}})
	return nil
}

func TestNewCommitIsNotBeyondTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &Cache{}, &busySource{steadySource{began: time.Now()}}
		for range 2 {
			if !c.Fresh(t.Context(), s).IsComplete() {
				t.Error("the ends are older than the offsets")
			}
		}
	})
}

func TestUnknownAges(t *testing.T) {
	current, unknown, late := Total{partitions: 1}, Total{partitions: 1, records: 5, age: unknownAge}, Total{partitions: 1, records: 5, age: 9}
	for _, tc := range []struct {
		a, b Total
		want int64
	}{{current, unknown, unknownAge}, {late, unknown, 9}, {current, late, 9}} {
		for _, order := range [][]Total{{tc.a, tc.b}, {tc.b, tc.a}} {
			var sum Total
			sum.Add(order[0])
			sum.Add(order[1])
			if sum.age != tc.want {
				t.Errorf("%v has the age %d, not %d", order, sum.age, tc.want)
			}
		}
	}
}

// TestSlowestPartition has a partition that replays old records, and one with newer records whose commits have stopped.
func TestSlowestPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &steadySource{began: time.Now(), group: Scanned{ID: "g", Members: 1, Offsets: []entity.Offset{
			{Topic: "t", Partition: 0, Offset: 100, Committed: time.Now().UnixMilli()}, {Topic: "t", Partition: 1, Offset: 3000, Committed: time.Now().Add(-8 * time.Minute).UnixMilli()},
		}}}
		g, _ := new(Cache).Fresh(t.Context(), s).Find(0, "g")
		if p := g.Slowest(); p.Number != 1 || time.Since(p.StillSince) != 8*time.Minute || p.Others != 0 {
			t.Errorf("%+v", p)
		}
	})
}

// movingSource visits its group once for each owner, and reports a watcher that fails.
type movingSource struct{ steadySource }

func (*movingSource) Scan(_ int, visit func(Scanned)) error {
	visit(Scanned{ID: "g"})
	visit(Scanned{ID: "g", IsAtBroker: true})
	visit(Scanned{ID: "own"})
	return NewBrokerError(errors.New("behind"))
}

func TestGroupsOfBothOwners(t *testing.T) {
	s := new(Cache).Fresh(t.Context(), &movingSource{})
	var got []string
	for g := range s.Groups() {
		got = append(got, g.ID+":"+s.Facts(&g).Unjudged)
	}
	if !slices.Equal(got, []string{"g:behind", "own:"}) || s.IsComplete() || s.UnreadShards != 0 {
		t.Errorf("%v; complete: %t, unread shards: %d", got, s.IsComplete(), s.UnreadShards)
	}
}

// hiddenSource has a group of each owner. The topic "hidden" fails, and the topic "deleted" does not exist.
type hiddenSource struct {
	steadySource
	own string // the second topic of kcoord's group
}

func (s *hiddenSource) Scan(_ int, visit func(Scanned)) error {
	visit(Scanned{ID: "own", Offsets: []entity.Offset{{Topic: "t", Partition: 0, Offset: s.end()}, {Topic: "t", Partition: 1, Offset: s.end()}, {Topic: s.own, Partition: 0, Offset: 1}}})
	visit(Scanned{ID: "other", IsAtBroker: true, Offsets: []entity.Offset{{Topic: "hidden", Partition: 0, Offset: 1}}})
	return nil
}

func (s *hiddenSource) Ranges(topics []string) (ranges Ranges, err error) {
	if slices.Contains(topics, "t") {
		ranges, _ = s.steadySource.Ranges(topics)
	}
	if slices.Contains(topics, "hidden") {
		err = errors.New("hidden")
	}
	return ranges, err
}

func TestFailedTopicOfTheBroker(t *testing.T) {
	for topic, isAffected := range map[string]bool{"deleted": false, "hidden": true} {
		synctest.Test(t, func(t *testing.T) {
			s := new(Cache).Fresh(t.Context(), &hiddenSource{steadySource{began: time.Now()}, topic})
			own, _ := s.Find(0, "own")
			other, _ := s.Find(0, "other")
			if _, hasAge := own.Age(); hasAge == isAffected || (s.EndsUnknown != nil) != isAffected || (s.BrokerEndsUnknown != nil) == isAffected {
				t.Errorf("%s: kcoord's group has an age: %t; errors: %v, %v", topic, hasAge, s.EndsUnknown, s.BrokerEndsUnknown)
			}
			if other.WithoutEnd != 1 || s.IsComplete() {
				t.Errorf("%s: the broker's group lacks %d ends; complete: %t", topic, other.WithoutEnd, s.IsComplete())
			}
		})
	}
}
