package historystore_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	shards = 2
	day    = 24 * time.Hour
)

// world is a node with the real storage. Time is fake.
type world struct {
	*testing.T
	*coordinator.Node
	fs      *vfs.MemFS // nil: the folder is on disk
	folder  string
	log     *pebblelog.Backend
	options coordinator.Options
}

func options(c coordinator.HistoryConfig) coordinator.Options {
	c.Enabled = true
	return coordinator.Options{Shards: shards, TxnShards: shards, Log: zerolog.Nop(), History: c, Group: group.Config{
		MetadataMaxChars: 4096, Retention: 365 * day, RetentionCheckInterval: day,
	}}
}

func run(t *testing.T, o coordinator.Options, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, fs: vfs.NewCrashableMem(), options: o}
		w.open()
		defer w.close()
		test(w)
	})
}

func (w *world) open() {
	o := pebblelog.Options{IndexVersion: coordinator.IndexVersion, IsDisposable: coordinator.IsDisposable, DeferredBytes: 128 << 20, Space: w.options.Space}
	if w.fs != nil {
		o.FS, o.MemTableBytes, o.CacheBytes = w.fs, 1<<20, 4<<20
	}
	var err error
	if w.log, err = pebblelog.Open(cmp.Or(w.folder, "data"), coordinator.Index, o); err != nil {
		w.Fatal(err)
	}
	w.options.Backend = w.log
	if w.Node, err = coordinator.Open(w.options); err != nil {
		w.Fatal(err)
	}
}

func (w *world) close() {
	w.Close()
	if err := w.log.Close(); err != nil {
		w.Error(err)
	}
}

// crash loses what was not synced, and starts again.
func (w *world) crash() {
	survivors := w.fs.CrashClone(vfs.CrashCloneCfg{})
	w.close()
	w.fs = survivors
	w.open()
}

func (w *world) do(req group.Request) {
	done := make(chan error, 1)
	w.StoredGroup(req, func(_ group.Response, err error) { done <- err })
	if err := <-done; err != nil {
		w.Fatalf("%T: %v", req, err)
	}
}

func commitOf(id string, offsets ...int64) group.Commit {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation, req.RetentionTimeMillis = id, -1, -1
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "orders"}}
	for p, offset := range offsets {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: int32(p), Offset: offset, LeaderEpoch: 3})
	}
	return group.Commit{OffsetCommitRequest: req}
}

func (w *world) commit(id string, offsets ...int64) { w.do(commitOf(id, offsets...)) }

func (w *world) reset(id string, from, to int64) {
	w.do(group.SetOffsets{Group: id, Changes: []group.OffsetChange{{Topic: "orders", Expected: from, New: to, LeaderEpoch: -1}}})
}

func (w *world) read(id string, q history.Query) []history.Event {
	events, err := w.GroupHistory(w.Context(), id, q)
	if err != nil {
		w.Fatal(err)
	}
	return events
}

func only(kinds ...history.Kind) history.Query { return history.Query{Kinds: kinds} }

// want compares events with a text that has the first offset of each. Exact events have an exclamation mark.
func (w *world) want(events []history.Event, want string) {
	w.Helper()
	var got []string
	for _, e := range events {
		text := fmt.Sprint(e.Changes[0].After.Offset)
		if e.Kind != history.Progress {
			text += "!"
		}
		got = append(got, text)
	}
	if fmt.Sprint(got) != "["+want+"]" {
		w.Errorf("got %v, want [%s]", got, want)
	}
}

// stored returns the bytes of the history's keys and values, and the highest offset of its records.
func (w *world) stored() (bytes int, last storage.Offset) {
	for i := range storage.ShardID(shards) {
		for _, shard := range []storage.ShardID{i, coordinator.TxnShards + i} {
			err := w.log.Latest(shard, func(at storage.Offset, r storage.Record) error {
				if history.IsKey(r.Key) && r.Value != nil {
					bytes, last = bytes+len(r.Key)+len(r.Value), max(last, at)
				}
				return nil
			})
			if err != nil {
				w.Fatal(err)
			}
		}
	}
	return bytes, last
}

// age lets a round and a walk pass.
func age() { time.Sleep(90 * time.Second) }

func TestSamplesAndEventsInOrder(t *testing.T) {
	run(t, options(coordinator.HistoryConfig{}), func(w *world) {
		w.commit("g", 10, 1)
		w.commit("g", 20, 2)
		age()
		w.reset("g", 20, 5)
		resetAt := time.Now()
		w.want(w.read("g", only(history.Reset, history.Progress)), "20 5!")
		w.commit("g", 7, 3)
		age()
		w.crash()
		all := w.read("g", history.Query{Since: resetAt.Add(-time.Minute)})
		w.want(all, "20 5! 7! 7") // the first commit after a reset has an event
		if c := all[3].Changes[1]; c.Topic != "orders" || c.Partition != 1 || c.After.Offset != 3 || c.After.LeaderEpoch != 3 {
			w.Errorf("the sample has %+v", c)
		}
		w.want(w.read("g", history.Query{Until: resetAt, Last: 3}), "20 5! 7!")
		w.want(w.read("g", history.Query{Since: resetAt}), "5! 7! 7")
		w.want(w.read("g", history.Query{Last: 1}), "7")
		w.want(w.read("g", only(history.Progress)), "20 7")
		w.want(w.read("other", history.Query{}), "")
	})
}

func TestIdleGroupsCostNothing(t *testing.T) {
	run(t, options(coordinator.HistoryConfig{}), func(w *world) {
		w.commit("g", 10)
		age()
		_, before := w.stored()
		time.Sleep(2 * day)
		w.crash()
		time.Sleep(2 * day)
		if _, after := w.stored(); after != before {
			w.Errorf("the history was written up to offset %d, and then up to %d", before, after)
		}
	})
}

func TestLastCommitsBeforeACrashAreSampled(t *testing.T) {
	o := options(coordinator.HistoryConfig{})
	o.Group.RetentionCheckInterval = 10 * time.Minute
	run(t, o, func(w *world) {
		w.commit("g", 10)
		w.crash()
		time.Sleep(time.Hour)
		w.want(w.read("g", only(history.Progress)), "10")
	})
}

func TestEvictedGroupsAreSampled(t *testing.T) {
	o := options(coordinator.HistoryConfig{})
	o.IdleMemory = 4 << 10
	run(t, o, func(w *world) {
		for i := range 100 {
			w.commit(fmt.Sprint("g", i), int64(i))
			time.Sleep(time.Millisecond)
		}
		age()
		for i := range 100 {
			w.want(w.read(fmt.Sprint("g", i), only(history.Progress)), fmt.Sprint(i))
		}
	})
}

func TestThinningAndExpiry(t *testing.T) {
	run(t, options(coordinator.HistoryConfig{Retention: 5 * day}), func(w *world) {
		began := time.Now()
		w.commit("g", 500)
		w.reset("g", 500, 0)
		const minutes = 12 * 60
		for i := range int64(minutes) {
			w.commit("g", i)
			time.Sleep(time.Minute)
		}
		for _, c := range []struct {
			wait    time.Duration
			samples int
		}{{12 * time.Hour, minutes / 10}, {3 * day, minutes / 60}} {
			time.Sleep(c.wait)
			samples := w.read("g", only(history.Progress))
			if len(samples) < c.samples || len(samples) > c.samples+c.samples/7+1 {
				w.Errorf("%d samples after %s, want about %d", len(samples), time.Since(began), c.samples)
			}
			w.want(samples[len(samples)-1:], fmt.Sprint(minutes-1))
			for _, s := range samples {
				if committed := began.Add(time.Duration(s.Changes[0].After.Offset) * time.Minute); s.At.Before(committed) {
					w.Errorf("a sample of %s has the commit of %s", s.At, committed)
				}
			}
			w.want(w.read("g", history.Query{Kinds: []history.Kind{history.Reset}, Until: began, Last: 1}), "0!")
		}
		time.Sleep(time.Until(began.Add(5*day + time.Second)))
		w.want(w.read("g", history.Query{Until: began}), "")
		time.Sleep(day)
		if bytes, _ := w.stored(); bytes != 0 || w.HistoryStats().Bytes != 0 {
			w.Errorf("%d bytes remain, and the statistics are %+v", bytes, w.HistoryStats())
		}
	})
}

func TestTurnedOff(t *testing.T) {
	run(t, options(coordinator.HistoryConfig{Retention: day}), func(w *world) {
		w.commit("g", 10)
		age()
		w.options.History.Enabled = false
		began := time.Now()
		w.crash()
		synctest.Wait()
		_, before := w.stored()
		w.commit("g", 20)
		w.reset("g", 20, 5)
		age()
		w.want(w.read("g", only(history.Progress)), "10")
		if _, after := w.stored(); after != before || w.HasHistory() {
			w.Errorf("the history has grown from offset %d to %d", before, after)
		}
		time.Sleep(2 * day)
		const pauseBytes = 20
		if bytes, _ := w.stored(); bytes != pauseBytes {
			w.Errorf("%d bytes remain", bytes)
		}
		w.options.History.Enabled = true
		ended := time.Now()
		for range 2 {
			w.crash()
			age()
			if all, err := w.HistoryPauses(); err != nil || len(all) != 1 || !all[0].Since.Equal(began) || !all[0].At.Equal(ended) {
				w.Errorf("the pauses are %+v, %v", all, err)
			}
		}
	})
}

func TestStreamsTopicsChangeWhileKcoordIsDown(t *testing.T) {
	catalogOf := func(topics ...group.Topic) func() *group.Catalog {
		c := group.NewCatalog(1, topics)
		return func() *group.Catalog { return c }
	}
	topic := func(name string, id byte) group.Topic {
		return group.Topic{Name: name, ID: [16]byte{id}, Partitions: 1}
	}
	o := options(coordinator.HistoryConfig{})
	o.Catalog = catalogOf(topic("g-kept-changelog", 1), topic("g-gone-changelog", 2), topic("g-new-changelog", 3), topic("g-input", 4), topic("h-a-changelog", 5))
	run(t, o, func(w *world) {
		first := time.Now().UTC()
		age()
		second := time.Now().UTC()
		w.options.Catalog = catalogOf(topic("g-kept-changelog", 1), topic("g-new-changelog", 6))
		w.crash()
		age()
		want := map[string]history.StreamsTopic{
			"g-kept-changelog": {ID: [16]byte{1}, SeenAt: first},
			"g-gone-changelog": {ID: [16]byte{2}, SeenAt: first, GoneAt: second},
			"g-new-changelog":  {ID: [16]byte{6}, SeenAt: second, FormerGoneAt: second},
		}
		if got, err := w.StreamsTopics("g"); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			w.Errorf("got %v, %v, want %v", got, err, want)
		}
	})
}

func TestUnusualGroupsSurviveACrash(t *testing.T) {
	run(t, options(coordinator.HistoryConfig{Enabled: true}), func(w *world) {
		want := func(ids ...string) {
			w.Helper()
			if got, err := w.UnusualGroups(w.Context()); err != nil || !slices.Equal(got, ids) {
				w.Errorf("%v and %v, not %v", got, err, ids)
			}
		}
		w.commit("ordinary", 5)
		w.commit("reset", 5)
		want()
		w.reset("reset", 5, 1)
		want("reset")
		age()
		w.crash()
		w.commit("ordinary", 500) // the first commit after a start has an event
		want("reset")
		time.Sleep(24 * time.Hour)
		want()
	})
}

func TestDeletedGroups(t *testing.T) {
	run(t, options(coordinator.HistoryConfig{}), func(w *world) {
		for _, id := range []string{"gone", "back", "moved", "twice", "twice"} {
			w.commit(id, 1)
			w.do(group.Delete{Group: id, By: history.Actor{User: "ann"}})
		}
		w.commit("back", 1)
		time.Sleep(time.Second)
		w.put(entity.Name{ID: "moved"}, history.Event{Kind: history.GivenBack})
		w.crash()
		var got []string
		err := w.DeletedGroups(w.Context(), func(id string, e history.Event) { got = append(got, id+" by "+e.By.User) })
		slices.Sort(got)
		if err != nil || fmt.Sprint(got) != "[gone by ann twice by ann]" {
			w.Errorf("got %v, %v", got, err)
		}
	})
}

var journal history.Journal

// put writes events like a machine.
func (w *world) put(name entity.Name, events ...history.Event) {
	p := history.Put{Name: name}
	for _, e := range events {
		e.At = time.Now()
		r, _ := journal.Add(name, e)
		p.Records = append(p.Records, r)
	}
	w.do(p)
}

func TestFairShares(t *testing.T) {
	const limit = 128 << 10
	for name, noise := range map[string]func(w *world, i int){
		"noisy group": func(w *world, i int) {
			w.do(group.SetOffsets{Group: "noisy", Detail: fmt.Sprintf("%x", time.Now().UnixNano()*7919*int64(i+1)), Changes: []group.OffsetChange{
				{Topic: "orders", Expected: int64(i) - 1, New: int64(i), Metadata: fmt.Sprint(uint64(i) * 0x9e3779b97f4a7c15)},
			}})
		},
		"flood of names": func(w *world, i int) { w.commit(fmt.Sprint("console-consumer-", i), 1) },
		"flood of deletions": func(w *world, i int) {
			w.commit(fmt.Sprint("test-", i), 1)
			w.do(group.Delete{Group: fmt.Sprint("test-", i)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, options(coordinator.HistoryConfig{MaxBytes: limit}), func(w *world) {
				for i := range int64(90) {
					w.commit("established", 100+i)
					time.Sleep(time.Minute)
				}
				w.commit("new", 10)
				w.reset("new", 10, 3)
				age()
				want := [2]int{len(w.read("established", history.Query{})), len(w.read("new", history.Query{}))}
				for i := range 2000 {
					noise(w, i)
					time.Sleep(time.Millisecond)
				}
				w.crash() // the limit must not depend on the memory of the node
				time.Sleep(5 * time.Minute)
				if got := [2]int{len(w.read("established", history.Query{})), len(w.read("new", history.Query{}))}; got != want {
					w.Errorf("the quiet groups have %v events, and had %v", got, want)
				}
				bytes, _ := w.stored()
				if stats := w.HistoryStats(); 2*bytes > limit || stats.Bytes > limit || stats.Bytes < int64(2*bytes) || (stats.DroppedEvents == 0) != (name == "flood of names") {
					w.Errorf("%d bytes are stored, and the statistics are %+v", bytes, stats)
				}
			})
		})
	}
}

func TestGrowthStartsAWalk(t *testing.T) {
	const limit = 64 << 10
	run(t, options(coordinator.HistoryConfig{MaxBytes: limit}), func(w *world) {
		age()
		for i := range int64(1000) {
			w.reset("g", i-1, i)
		}
		age()
		if bytes, _ := w.stored(); 2*bytes > limit {
			w.Errorf("%d bytes are stored", bytes)
		}
		if events := w.read("g", only(history.Reset)); len(events) != 1000 {
			w.Errorf("%d resets remain, although all fit when they are packed", len(events))
		}
	})
}

func TestLargeReadsAreBounded(t *testing.T) {
	run(t, options(coordinator.HistoryConfig{}), func(w *world) {
		offsets := make([]int64, 5000)
		for i := range int64(45) {
			offsets[0] = i
			w.commit("wide", offsets...)
			time.Sleep(time.Minute)
		}
		age()
		samples := w.read("wide", only(history.Progress))
		if n := len(samples); n < 20 || n*len(offsets) > 200_000 {
			w.Errorf("%d samples", n)
		}
		w.want(samples[len(samples)-1:], "44")
	})
}

func TestReadsNeedTheNode(t *testing.T) {
	run(t, options(coordinator.HistoryConfig{}), func(w *world) {
		w.commit("g", 1)
		old := w.Node
		w.crash()
		if _, err := old.GroupHistory(context.Background(), "g", history.Query{}); !errors.Is(err, coordinator.ErrNotCoordinator) {
			w.Errorf("a closed node returns %v", err)
		}
	})
}
