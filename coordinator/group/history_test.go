package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
)

var kindTexts = map[history.Kind]string{
	history.Reset: "Reset", history.Rewind: "Rewind", history.OffsetsDeleted: "OffsetsDeleted", history.OffsetsExpired: "OffsetsExpired",
	history.GroupDeleted: "GroupDeleted", history.GroupExpired: "GroupExpired", history.Taken: "Taken", history.GivenBack: "GivenBack",
	history.Rebalanced: "Rebalanced", history.CommitRefused: "CommitRefused", history.Committed: "Committed",
}

// actor returns the client with the arguments client and principal.
func (s *script) actor() history.Actor {
	return history.Actor{ClientID: s.Str("client", ""), Principal: s.Str("principal", "")}
}

// commitBy adds a sender to a commit if there is an argument client. The argument conn is the number of its connection.
func (s *script) commitBy(c Commit) Request {
	if s.Str("client", "") == "" {
		return c
	}
	return &CommitBy{c, NewSender(s.actor(), uint64(s.Int("conn", 1)))}
}

// withoutKafkaRecords leaves Kafka's records out of a transcript.
func withoutKafkaRecords(transcript string) (rest string) {
	for line := range strings.Lines(transcript) {
		if !strings.HasPrefix(line, "  ") || strings.HasPrefix(line, "  event ") {
			rest += line
		}
	}
	return rest
}

func (h *harness) event(r state.Record) string {
	k, _ := history.ParseKey(r.Key)
	e, ok := history.DecodeEvent(r.Value)
	if !ok {
		h.Fail("the event %q is unreadable: %q", r.Key, r.Value)
	}
	s := fmt.Sprintf("event %s %c%d: %s", k.ID, k.Stream, k.Sequence, kindTexts[e.Kind])
	if e.Count > 0 {
		s += fmt.Sprintf(" %d times", e.Count)
	}
	if by := strings.Fields(e.By.Principal + " " + e.By.ClientID + " " + e.By.TransactionalID); len(by) > 0 {
		s += " by " + strings.Join(by, " ")
	}
	if e.By.MemberID != "" {
		s += fmt.Sprintf(" member=%s/%d", e.By.MemberID, e.By.Generation)
	}
	if e.Detail != "" {
		s += " (" + e.Detail + ")"
	}
	for _, c := range e.Changes {
		s += fmt.Sprintf(" %s-%d:%s>%s", c.Topic, c.Partition, positionText(c.Before), positionText(c.After))
	}
	if e.Rebalance != nil {
		s += fmt.Sprintf(": %s, %s, joined %v, left %v", e.Rebalance.Cause, e.Rebalance.Duration, e.Rebalance.Joined, e.Rebalance.Left)
		for _, id := range e.Rebalance.Left {
			s += fmt.Sprintf("; %s %s", id, e.Rebalance.LeftBecause[id])
		}
	}
	if e.Successor.MemberID != "" {
		s += ", followed by " + e.Successor.MemberID
	}
	return named(h, s)
}

func positionText(p history.Position) string {
	if p.Offset == history.None {
		return "none"
	}
	s := fmt.Sprintf("%d%s@%s", p.Offset, extras(p.LeaderEpoch, p.Metadata), shardtest.Elapsed(p.Committed))
	if p.TopicID != ([16]byte{}) {
		s += fmt.Sprintf("#%d", p.TopicID[15])
	}
	return s
}

// TestEventsExplainAllLosses sends random requests. After each step, every offset that has gone back or is missing must be
// in an event of that step. Each event must have the true offsets, and a key of its own unless it is repeated.
func TestEventsExplainAllLosses(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHarness(t.Fatalf)
		h.cfg.History, h.cfg.LegacyTxnCommit = true, AllowLegacy
		h.cfg.Retention, h.cfg.RetentionCheckInterval = time.Minute, 10*time.Second
		h.IdleLimit = rapid.SampledFrom([]int{0, 1 << 20}).Draw(t, "idle")
		replay := eventReplay{t: t, groups: state.NewGroups(), keys: map[string]bool{}}
		h.Replied = func(replies []reply) {
			replay.step(h.Log)
			h.replied(replies)
		}
		h.open()
		w := walk{t: t, h: h, goesBack: true}
		h.seen = w.see
		for range rapid.IntRange(20, 80).Draw(t, "steps") {
			switch rapid.IntRange(0, 5).Draw(t, "kind") {
			case 0:
				w.commit()
			case 1:
				w.txnCommit()
				h.do("marker", Marker{Producer: w.producer(), Epoch: 1, Commit: !w.seldom("abort", 4)})
			default:
				w.step()
			}
			h.Take()
		}
		h.Advance(time.Hour)
	})
}

// eventReplay follows a log, and compares its events with its offsets.
type eventReplay struct {
	t      *rapid.T
	groups *state.Groups
	next   int
	keys   map[string]bool
}

type groupPartition struct {
	group, topic string
	partition    int32
}

func (r *eventReplay) offsets() map[groupPartition]int64 {
	all := map[groupPartition]int64{}
	r.groups.All(func(g *state.Group) {
		g.EachOffset(func(topic string, p int32, o state.Offset) { all[groupPartition{g.ID(), topic, p}] = o.Offset })
	})
	return all
}

// step applies the new records of the log.
func (r *eventReplay) step(log []state.Record) {
	before, first := r.offsets(), r.next
	for ; r.next < len(log); r.next++ {
		r.groups.Apply(storage.Offset(r.next), &log[r.next])
	}
	after, unexplained := r.offsets(), maps.Clone(before)
	offsetIn := func(offsets map[groupPartition]int64, p groupPartition) int64 {
		if o, has := offsets[p]; has {
			return o
		}
		return history.None
	}
	maps.DeleteFunc(unexplained, func(p groupPartition, was int64) bool { return offsetIn(after, p) >= was })
	for _, rec := range log[first:] {
		k, isEvent := history.ParseKey(rec.Key)
		if !isEvent {
			continue
		}
		e, _ := history.DecodeEvent(rec.Value)
		if r.keys[string(rec.Key)] != (e.Count > 0) {
			r.t.Fatalf("%+v has the key %+v", e, k)
		}
		r.keys[string(rec.Key)] = true
		for _, c := range e.Changes {
			p := groupPartition{k.ID, c.Topic, c.Partition}
			if e.Count == 0 && (c.Before.Offset != offsetIn(before, p) || c.After.Offset != offsetIn(after, p)) || c.After.Offset > offsetIn(after, p) {
				r.t.Fatalf("%+v, but the offsets went from %v to %v", e, before, after)
			}
			delete(unexplained, p)
		}
	}
	if len(unexplained) > 0 {
		r.t.Fatalf("no event for %v; the offsets are now %v", unexplained, after)
	}
}

func TestHistoryAddsNothingToCommits(t *testing.T) {
	cost := func(isOn bool) (allocations float64, records storage.Offset) {
		s := serve()
		s.m.cfg.History = isOn
		req := &CommitBy{Commit{commitOf("g", 10)}, NewSender(history.Actor{ClientID: "app"}, 1)}
		s.do(req) // the first commit has an event
		first := s.end
		return testing.AllocsPerRun(100, func() {
			req.Topics[0].Partitions[0].Offset++
			s.do(req)
		}), s.end - first
	}
	allocations, records := cost(true)
	if wantAllocations, wantRecords := cost(false); allocations != wantAllocations || records != wantRecords {
		t.Errorf("%v allocations and %d records, but %v and %d without history", allocations, records, wantAllocations, wantRecords)
	}
}

// TestEndlessCommitsHaveFewEvents runs consumers without membership, which commit each minute for a day. None of their
// commits may count as a change.
func TestEndlessCommitsHaveFewEvents(t *testing.T) {
	steady := func(commit int) int { return 10 * commit }
	for _, tc := range []struct {
		name      string
		client    func(commit int) (id string, connection int)
		offset    func(commit int) int
		isEvicted bool
		most      int
	}{
		{"one consumer", func(int) (string, int) { return "app", 1 }, steady, false, 1},
		{"one that is always evicted", func(int) (string, int) { return "app", 1 }, steady, true, 1},
		{"one that reconnects", func(i int) (string, int) { return "app", i }, steady, false, 120},
		{"one with a tool's id", func(int) (string, int) { return "adminclient-1", 1 }, steady, false, 60},
		{"one that also reconnects", func(i int) (string, int) { return "adminclient-1", i }, steady, false, 140},
		{"many consumers", func(i int) (string, int) { return fmt.Sprint("task-", i%50), i % 50 }, steady, false, 120},
		{"many that are evicted", func(i int) (string, int) { return fmt.Sprint("task-", i%50), i % 50 }, steady, true, 120},
		{"bursts", func(int) (string, int) { return "app", 1 }, func(i int) int { return 10*i + i/10*2000 }, false, 140},
	} {
		s := &story{h: newHarness(t.Fatalf)}
		s.h.cfg.History = true
		s.h.open()
		const commits = 24 * 60
		for i := range commits {
			id, connection := tc.client(i)
			r := commitOf("g", 1)
			r.Topics[0].Partitions[0].Offset = int64(tc.offset(i))
			s.h.Advance(time.Minute)
			s.h.do(id, &CommitBy{Commit{r}, NewSender(history.Actor{ClientID: id}, uint64(connection+1))})
			if tc.isEvicted {
				s.h.Machine.Unload("g")
			}
			s.h.Log = slices.DeleteFunc(s.h.Log, func(r state.Record) bool { return r.Kind == state.KindOffset && r.Offset.Offset < int64(tc.offset(i)) })
			s.h.Take()
		}
		if stored, judged := len(s.h.Log)-1, s.events(); stored > tc.most || len(judged) > 0 {
			t.Errorf("%s: %d events, and these count as changes: %v", tc.name, stored, judged)
		}
	}
}

// TestScriptsLoseNoReset resets one partition after the other, several times.
func TestScriptsLoseNoReset(t *testing.T) {
	for _, tc := range []struct {
		name, client       string
		reconnects, isBack bool
		partitions, rounds int64
	}{
		{name: "a process for each partition", client: "adminclient-1", reconnects: true, partitions: 50, rounds: 3},
		{name: "one admin client", client: "adminclient-1", partitions: 50, rounds: 3},
		{name: "an unknown tool", client: "rdkafka", partitions: 50, rounds: 1},
		{name: "one partition, back step by step", client: "kcl", isBack: true, partitions: 1, rounds: 20},
	} {
		s := &story{h: newHarness(t.Fatalf)}
		h := s.h
		h.cfg.History = true
		h.open()
		h.do("app", &CommitBy{Commit{commitOf("g", int32(tc.partitions))}, NewSender(history.Actor{ClientID: "app"}, 1)})
		for i := range tc.partitions * tc.rounds {
			r, connection := commitOf("g", 1), uint64(2)
			p := &r.Topics[0].Partitions[0]
			p.Partition, p.Offset = int32(i%tc.partitions), 100+i
			if tc.isBack {
				p.Offset = 100 - i
			}
			if tc.reconnects {
				connection += uint64(i)
			}
			h.Advance(5 * time.Millisecond)
			h.do("tool", &CommitBy{Commit{r}, NewSender(history.Actor{ClientID: tc.client}, connection)})
		}
		resets := slices.DeleteFunc(s.events(), func(e history.Event) bool { return e.Kind != history.Reset && e.Kind != history.SingleCommit })
		if want := int(tc.partitions * tc.rounds); len(resets) != want {
			t.Errorf("%s: %d resets, not %d", tc.name, len(resets), want)
		}
	}
}

// The time of an offset is no evidence if it is that of a pending offset, or comes from the client.
func TestOnlyPlainCommitsAreDated(t *testing.T) {
	for name, want := range map[string]bool{"plain": true, "transaction": false, "client's clock": false, "restart": false} {
		s := &story{h: newHarness(t.Fatalf), fail: t.Fatalf, tasks: []*task{{client: "app"}}}
		s.h.cfg.History, s.h.cfg.LegacyTxnCommit = true, AllowLegacy
		s.h.open()
		s.commit(s.tasks[0], map[int32]int64{0: 1}, name == "transaction")
		switch r := commitOf("g", 1); name {
		case "client's clock":
			r.Topics[0].Partitions[0].Timestamp = s.h.Now.Add(-time.Minute).UnixMilli()
			s.ask(Commit{r})
		case "restart":
			s.h.open()
		}
		s.ask(Delete{Group: "g"})
		if events := s.events(); len(events) != 1 || events[0].Changes[0].IsDated != want {
			t.Errorf("%s: %+v", name, events)
		}
	}
}

func TestEvictionForgetsUnsampledDeletedGroups(t *testing.T) {
	s := serve()
	s.m.cfg.History = true
	for range 100 {
		s.do(Commit{commitOf("gone", 1)})
		s.do(Delete{Group: "gone"})
		s.m.Unload("gone")
	}
	s.do(Commit{commitOf("kept", 1)})
	s.m.Unload("kept")
	if len(s.m.history.unsampled) != 1 || fmt.Sprint(s.m.Unsampled()) != "[kept]" {
		t.Errorf("%d groups wait for a sample", len(s.m.history.unsampled))
	}
}
