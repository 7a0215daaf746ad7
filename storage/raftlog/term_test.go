package raftlog

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestUncommittedStepSupersedesNothing loses a step that has superseded an acknowledged one. The next leader then writes
// another entity at the same offset.
func TestUncommittedStepSupersedesNothing(t *testing.T) {
	for next := range 2 {
		c := newCluster(t, 2)
		log, d := openLog(c.lead(0))
		d.Append(t, log, step("a", "acknowledged"))
		c.commit(<-c.proposals)
		d.Append(t, log, append(step("x", "acknowledged"), step("y", "acknowledged")...)) // only a part is superseded
		c.commit(<-c.proposals)
		d.Append(t, log, append(step("a", "lost"), step("x", "lost")...))
		term := c.serve(next)
		write(t, term, "b", "1")
		write(t, term, "b", "2")
		c.depose()
		c.expect("map[a:acknowledged b:2 x:acknowledged y:acknowledged]")
	}
}

func TestTermEndsForGood(t *testing.T) {
	c := newCluster(t, 1)
	old := c.lead(0)
	log, d := openLog(old)
	d.Append(t, log, step("a", "lost"))
	<-c.proposals
	log.Confirm(func() { t.Error("a deposed leader was confirmed") })
	raised := make(chan error)
	go func() { _, err := old.RaiseEpoch(0); raised <- err }()
	<-c.proposals
	c.last.Term++
	c.commit(nil) // the entry of another leader
	reported := d.WaitError()

	next, nextDurable := openLog(c.serve(0))
	_, opened := old.Open(0, nil)
	for i, err := range []error{reported, <-raised, opened, log.Append(step("a", "late")), log.Load(nil, nil), old.Latest(0, nil), old.Purge(0, nil)} {
		if !errors.Is(err, storage.ErrDeposed) {
			t.Errorf("call %d: %v", i, err)
		}
	}
	if log.Current() || !next.Current() {
		t.Errorf("current: the old log %v, the new log %v", log.Current(), next.Current())
	}
	must(old.Close())
	nextDurable.Append(t, next, step("b", "1"))
	nextDurable.Wait(t, 1)
	c.expect("map[b:1]")
}

// TestConfirmNeedsLaterEntry checks that the entry in flight confirms nothing: followers may have accepted it long ago.
func TestConfirmNeedsLaterEntry(t *testing.T) {
	c := newCluster(t, 1)
	log, d := openLog(c.lead(0))
	d.Append(t, log, step("a", "1"))
	inFlight := <-c.proposals
	confirmed := make(chan bool, 1)
	log.Confirm(func() { confirmed <- true })
	c.commit(inFlight)
	d.Wait(t, 1)
	later := <-c.proposals
	if len(confirmed) > 0 {
		t.Fatal("an earlier entry has confirmed the leader")
	}
	c.commit(later)
	<-confirmed
}

func TestEntriesAreBounded(t *testing.T) {
	const steps, recordSize = 12, 200 << 10
	c := newCluster(t, 2)
	log, d := openLog(c.lead(0))
	value := make([]byte, recordSize)
	for range steps {
		get(rand.Read(value))
		d.Append(t, log, append(step("a", string(value)), step("b", string(value))...))
	}
	for end := storage.Offset(0); end < 2*steps; {
		data := <-c.proposals
		c.commit(data)
		if end = get(c.stores[1].backend.DurableEnd(0)); end%2 != 0 || len(data) > 1<<20+3*recordSize {
			t.Fatalf("an entry of %d bytes ends at offset %d", len(data), end)
		}
	}
	d.Wait(t, 2*steps)
}

// TestFollowerKnowsSupersededBatches compares the weights of the tails. A superseded batch counts less.
func TestFollowerKnowsSupersededBatches(t *testing.T) {
	c := newCluster(t, 2)
	log, d := openLog(c.lead(0))
	for range 2 {
		d.Append(t, log, step("a", string(make([]byte, 1100))))
		c.commit(<-c.proposals)
	}
	if leader, follower := c.stores[0].Stats().Tail, c.stores[1].Stats().Tail; leader != follower || leader == 0 {
		t.Errorf("the leader's tail counts %d bytes, the follower's %d", leader, follower)
	}
}

// TestFollowerDefersFolds lets entities take turns whose steps together exceed the limit of the tail. The follower must
// keep their latest steps in its tail, and serve them when it becomes the leader.
func TestFollowerDefersFolds(t *testing.T) {
	const entities, rounds = 20, 5
	c := newCluster(t, 2)
	log, d := openLog(c.lead(0))
	padding := strings.Repeat(" ", 800)
	for i := range entities * rounds {
		d.Append(t, log, step(fmt.Sprint(i%entities), fmt.Sprint(i/entities, padding)))
		c.commit(<-c.proposals)
	}
	if tail := c.stores[1].Stats().Tail; tail < int64(entities*len(padding)) {
		t.Errorf("the follower's tail has only %d bytes", tail)
	}
	log, _ = openLog(c.lead(1))
	for i := range entities {
		expectLoad(t, log, fmt.Sprint(i), fmt.Sprint(rounds-1, padding))
	}
	if tail := c.stores[1].Stats().Tail; tail != 0 {
		t.Errorf("after the election, the tail counts %d bytes", tail)
	}
}

func TestEpochGrows(t *testing.T) {
	c := newCluster(t, 2)
	epochs := []int32{get(c.serve(0).RaiseEpoch(100)), get(c.serve(1).RaiseEpoch(5))}
	c.depose()
	c.crash(0, 0)
	install(c.stores[1], stream(c.stores[0]))
	epochs = append(epochs, get(c.serve(1).RaiseEpoch(0)), get(c.serve(0).RaiseEpoch(200)))
	if got := fmt.Sprint(epochs); got != "[100 101 102 200]" {
		t.Error(got)
	}
}

func TestEveryNodePurges(t *testing.T) {
	c := newCluster(t, 2)
	term := c.serve(0)
	for _, entity := range []string{"forgotten", "kept", "expired"} {
		write(t, term, entity, "")
	}
	only := func(entity string) func([]byte) bool {
		return func(key []byte) bool { return string(key[2:]) == entity }
	}
	must(c.stores[0].backend.Purge(0, only("expired"))) // only the follower still has this tombstone
	must(term.Purge(0, only("forgotten")))
	c.depose()
	c.expect("map[kept:]")
	c.crash(1, 0)
	c.expect("map[kept:]")
}

func TestEveryNodeTakesCheckpoint(t *testing.T) {
	c := newCluster(t, 3)
	c.stores[1].o.Checkpoints = "elsewhere"
	c.stores[2].o.Checkpoints = "data/FORMAT" // its checkpoint fails
	term := c.serve(0)
	write(t, term, "a", "before")
	if _, err := term.Checkpoint("outside"); err == nil {
		t.Error("a checkpoint was taken outside the folder")
	}
	get(term.Checkpoint("downgrades/x/checkpoint"))
	c.depose()
	c.crash(0, 0) // the entry is applied again
	write(t, c.serve(2), "a", "after")
	c.depose()
	c.expect("map[a:after]")
	for i, folder := range []string{"downgrades", "elsewhere"} {
		must(c.stores[i].Close())
		must(pebblelog.Restore(c.disks[i], folder+"/x/checkpoint", "data"))
		s := open(t, c.disks[i])
		if got, st := values(s.Latest), get(s.State()); got != "map[a:before]" || fmt.Sprint(st) != fmt.Sprint(State{}) {
			t.Errorf("node %d was restored to %s and %+v", i, got, st)
		}
	}
}

// TestRandomTerms ends terms while steps are in flight, and compares all nodes with the committed steps.
func TestRandomTerms(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) {
		c, want, anyNode := newCluster(t, 2), map[string]string{}, rapid.IntRange(0, 1)
		for range rapid.IntRange(2, 8).Draw(t, "terms") {
			randomTerm(t, c, anyNode.Draw(t, "leader"), want)
			switch node := anyNode.Draw(t, "node"); rapid.IntRange(0, 7).Draw(t, "event") {
			case 5:
				must(c.stores[node].Truncate(c.last))
				fallthrough
			case 6:
				c.crash(node, rapid.IntRange(0, 100).Draw(t, "percent"))
			case 7:
				install(c.stores[node], stream(c.stores[1-node]))
			}
		}
		c.expect(fmt.Sprint(want))
		for i, s := range c.stores {
			if tail := s.Stats().Tail; tail != 0 {
				t.Fatalf("node %d counts %d bytes in an empty tail", i, tail)
			}
		}
	})
}

func randomTerm(t *rapid.T, c *cluster, leader int, want map[string]string) {
	log, d := openLog(c.lead(leader))
	for entity, value := range want {
		expectLoad(t, log, entity, value)
	}
	appendStep := func() (entity, value string) {
		entity = rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "entity")
		if width := rapid.SampledFrom([]int{1, 2, 1100, 0}).Draw(t, "width"); width > 0 {
			value = fmt.Sprintf("%*d", width, c.last.Index)
		}
		d.Append(t, log, step(entity, value))
		return entity, value
	}
	for range rapid.IntRange(0, 6).Draw(t, "committed") {
		entity, value := appendStep()
		c.commit(<-c.proposals)
		want[entity] = value
	}
	entity, value := appendStep()
	inFlight := <-c.proposals
	for range rapid.IntRange(0, 2).Draw(t, "waiting") {
		appendStep()
	}
	c.depose()
	if rapid.Bool().Draw(t, "the entry in flight survives") {
		c.commit(inFlight)
		want[entity] = value
	}
}

func expectLoad(t logtest.TB, log storage.Log, entity, want string) {
	var got string
	must(log.Load([]byte(entity), func(_ storage.Offset, r storage.Record) error {
		got = string(r.Value)
		return nil
	}))
	if got != want {
		t.Fatalf("%s is %q, want %q", entity, got, want)
	}
}
