package watcher_test

import (
	"maps"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

var groupIDs = []string{"a", "b", "d"} // a and d share a partition

// changeGroup makes a random change at the broker.
func changeGroup(t *rapid.T, b *broker) {
	const producer = 7
	id := rapid.SampledFrom(groupIDs).Draw(t, "group")
	offsets := maps.Clone(b.group(id).offsets)
	step := func(from, to int64) map[int32]int64 {
		p := rapid.Int32Range(0, 1).Draw(t, "partition")
		return map[int32]int64{p: max(offsets[p]+rapid.Int64Range(from, to).Draw(t, "step"), 0)}
	}
	switch rapid.IntRange(0, 9).Draw(t, "change") {
	case 0:
		b.rebalance(id, []string{"x", "y"}[:rapid.IntRange(0, 2).Draw(t, "members")]...)
	case 1, 2:
		b.append(id, storage.Txn{}, offsetRecords(id, step(-500, 500), -1)...)
	case 3:
		b.append(id, storage.Txn{Producer: producer, Kind: storage.Pending}, offsetRecords(id, step(-50, 50), 0)...)
	case 4:
		b.endTransaction(id, producer, rapid.SampledFrom([]storage.TxnKind{storage.Commit, storage.Abort}).Draw(t, "marker"))
	case 5:
		b.endTransaction(id, producer, storage.Abort) // the fake broker keeps pending offsets through a deletion
		b.delete(id)
	default:
		b.append(id, storage.Txn{}, offsetRecords(id, step(1, 10), 0)...)
	}
	// Samples shift the time of the next change by a millisecond at most.
	time.Sleep(rapid.SampledFrom([]time.Duration{5 * time.Millisecond, 300 * time.Millisecond, 11 * time.Second, 70 * time.Second}).Draw(t, "pause"))
}

func newSlowBroker(t *rapid.T) *broker {
	return &broker{maxBatches: rapid.SampledFrom([]int{1, 2, 100}).Draw(t, "batches"), latency: time.Millisecond}
}

// disturb stops, kills or starts kcoord, or elects a leader.
func disturb(t *rapid.T, w *world) {
	switch what := rapid.SampledFrom([]string{"kill", "stop", "elect"}).Draw(t, "disturbance"); {
	case w.Node == nil:
		w.check(w.start())
		time.Sleep(time.Duration(rapid.IntRange(0, 10).Draw(t, "milliseconds")) * time.Millisecond)
	case what == "kill":
		w.kill()
	case what == "stop":
		w.stop()
	default:
		w.broker.elect("", 0)
	}
}

func (w *world) finish() {
	if w.Node == nil {
		w.check(w.start())
	}
	w.check(w.sync())
	got, err := w.offsets()
	w.check(err)
	for _, id := range groupIDs {
		if want := w.broker.group(id).offsets; !maps.Equal(got[id], want) {
			w.fatalf("group %s has the offsets %v, but the broker has %v", id, got[id], want)
		}
	}
}

// The history does not depend on restarts, crashes and elections: it equals that of a kcoord that starts at the end.
func TestNoEventIsLostOrRepeated(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			b := newSlowBroker(t)
			w, late := newWorld(t.Fatalf, b), newWorld(t.Fatalf, b)
			defer w.stop()
			defer late.stop()
			b.rebalance("first")
			for range rapid.IntRange(5, 50).Draw(t, "steps") {
				changeGroup(t, b)
				if rapid.IntRange(0, 2).Draw(t, "disturbs") == 0 {
					disturb(t, w)
				}
			}
			w.finish()
			late.finish()
			for _, id := range groupIDs {
				exact := history.Query{Kinds: append([]history.Kind{history.Rebalanced}, restore.Evidence...)}
				if got, want := withoutReadTime(w.events(id, exact)), withoutReadTime(late.events(id, exact)); !reflect.DeepEqual(got, want) {
					t.Fatalf("group %s has the events\n%swant\n%s%+v\n%+v", id, w.format(got), w.format(want), got, want)
				}
			}
		})
	})
}

// withoutReadTime removes what depends on the time of the read: topic ids and sequence numbers.
func withoutReadTime(events []history.Event) []history.Event {
	for n, e := range events {
		events[n].Place = history.Place{}
		for i := range e.Changes {
			e.Changes[i].Before.TopicID, e.Changes[i].After.TopicID = [16]byte{}, [16]byte{}
		}
	}
	return events
}

// Compaction and truncation leave kcoord with the broker's offsets.
func TestOffsetsFollowTheBroker(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			w := newWorld(t.Fatalf, newSlowBroker(t))
			defer w.stop()
			w.broker.rebalance("first")
			for range rapid.IntRange(5, 50).Draw(t, "steps") {
				changeGroup(t, w.broker)
				switch rapid.IntRange(0, 7).Draw(t, "disturbs") {
				case 0, 1, 2:
					disturb(t, w)
				case 3:
					w.broker.compact(false)
					if rapid.Bool().Draw(t, "drops tombstones") {
						time.Sleep(time.Second) // delete.retention.ms lets a running read end
						w.broker.compact(true)
					}
				case 4:
					w.broker.elect(rapid.SampledFrom(groupIDs).Draw(t, "group"), rapid.IntRange(1, 3).Draw(t, "lost"))
				}
			}
			w.finish()
		})
	})
}

// A restore to a time is refused, or goes to offsets that the group had reached by then, whatever compaction has removed.
func TestRestoresSkipNothing(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			w := newWorld(t.Fatalf, newSlowBroker(t))
			defer w.stop()
			w.broker.rebalance("first")
			var times []time.Time
			var past []map[int32]int64
			for range rapid.IntRange(5, 40).Draw(t, "steps") {
				changeGroup(t, w.broker)
				times, past = append(times, time.Now()), append(past, w.broker.group("a").offsets)
				switch rapid.IntRange(0, 7).Draw(t, "disturbs") {
				case 0, 1:
					disturb(t, w)
				case 2:
					time.Sleep(time.Second) // Kafka does not compact the active segment, so a reader that keeps up misses nothing
					w.broker.compact(false)
				}
			}
			w.finish()
			_, current := w.judged("a")
			events := w.events("a", history.Query{})
			for i, at := range times {
				for p, target := range restore.At(events, at, current).Targets {
					if was, had := past[i][p.Number]; had && target.Offset > was && restore.LostTime(events, at).Kind == 0 {
						t.Fatalf("at %v, partition %d goes to %d, but was at %d\n%s", at.Sub(w.began), p.Number, target.Offset, was, w.format(events))
					}
				}
			}
		})
	})
}
