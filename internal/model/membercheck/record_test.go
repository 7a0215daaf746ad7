package membercheck

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// application reads two partitions, and goes on after a refusal. It has one instance, or one for each partition.
type application struct {
	t                                          *rapid.T
	sendsAllPositions, autoCommits, isVersion2 bool
	hasTwoInstances                            bool

	position  [2]int64
	processed [2]map[int64]bool
	epochs    [2]int16     // by instance
	began     [2]time.Time // by instance: its producer's start or latest commit

	// These fields stand for its group.
	now       time.Time
	committed [2]int64
	plainAt   [2]time.Time // zero if the offset is from a transaction
	events    []history.Event
	stored    []byte
	cache     Cache
	isExempt  bool

	hasResumed bool // a transaction has committed since the first refusal
}

func partitionOf(p int) entity.TopicPartition { return entity.PartitionOf("t", int32(p)) }

func (a *application) is(name string) bool { return rapid.Bool().Draw(a.t, name) }

// change calls f with the stored record, a second later.
func (a *application) change(f func(*Record)) {
	a.now = a.now.Add(time.Second)
	r := a.cache.Decode(a.stored)
	if cached, want := storedForm(r), storedForm(Decode(a.stored)); cached != want {
		a.t.Fatalf("the cache has %s, want %s", cached, want)
	}
	f(r)
	if a.stored = a.cache.Encode(r); string(a.stored) != storedForm(r) {
		a.t.Fatalf("the cache has written %s, want %s", a.stored, storedForm(r))
	}
}

// instanceOf returns the instance that reads a partition, and all its partitions.
func (a *application) instanceOf(p int) (instance int, partitions []int) {
	if a.hasTwoInstances {
		return p, []int{p}
	}
	return 0, []int{0, 1}
}

func (a *application) anyPartition() int { return rapid.IntRange(0, 1).Draw(a.t, "partition") }

func (a *application) startProducer(instance int) {
	a.now = a.now.Add(time.Second)
	a.epochs[instance]++
	a.began[instance] = a.now
}

func (a *application) restart(p int) {
	instance, partitions := a.instanceOf(p)
	a.startProducer(instance)
	for _, p := range partitions {
		a.position[p] = a.committed[p]
	}
}

func (a *application) offsets(partitions ...int) (all []Offset) {
	for _, p := range partitions {
		all = append(all, Offset{TopicPartition: partitionOf(p), Offset: a.position[p], Committed: a.committed[p], MayBePlain: !a.plainAt[p].IsZero()})
	}
	return all
}

// store sets offsets. The history has each change that goes back, and only some of the others.
func (a *application) store(offsets []Offset) {
	e, isKept := history.Event{At: a.now}, a.is("in the history")
	for _, o := range offsets {
		a.committed[o.Number], a.plainAt[o.Number], isKept = o.Offset, a.now, isKept || o.Offset < o.Committed
		e.Changes = append(e.Changes, history.Change{Topic: o.Topic, Partition: o.Number, After: history.Position{Offset: o.Offset}})
	}
	if isKept {
		a.events = append(a.events, e)
	}
}

func (a *application) mayAutoCommit(partitions ...int) {
	if !a.autoCommits || !a.is("auto-commit") {
		return
	}
	a.change(func(r *Record) {
		if a.stored != nil {
			r.CommitPlain(a.now, a.offsets(partitions...))
		}
		a.store(a.offsets(partitions...))
	})
}

// process polls before a transaction, and maybe again during it. Meanwhile the other instance may run a transaction.
func (a *application) process(p int, mayOverlap bool) (isAccepted bool) {
	instance, partitions := a.instanceOf(p)
	from := a.position[p]
	a.position[p] += rapid.Int64Range(1, 4).Draw(a.t, "records")
	a.mayAutoCommit(partitions...)
	if mayOverlap && a.hasTwoInstances && a.is("overlap") {
		a.process(1-p, false)
	}
	a.position[p] += rapid.Int64Range(0, 2).Draw(a.t, "further records")
	a.mayAutoCommit(partitions...)

	offsets := a.offsets(p)
	if a.sendsAllPositions {
		offsets = a.offsets(partitions...)
	}
	id, epoch := strconv.Itoa(instance), a.epochs[instance]
	if a.isVersion2 {
		a.epochs[instance]++
	}
	a.change(func(r *Record) {
		if isAccepted = a.isExempt && !r.IsRefused(id, 7, epoch); !isAccepted {
			r.Refuse(a.now, Client{}, Producer{Name: FingerprintOf(id), ID: 7, NextEpoch: a.epochs[instance]}, offsets)
			r.Begin(id, a.began[instance], slices.MaxFunc(a.plainAt[:], time.Time.Compare))
			return
		}
		r.CommitInTxn(a.now, offsets)
		a.hasResumed = a.stored != nil
		a.store(offsets)
		a.began[instance] = a.now
		for _, o := range offsets {
			a.plainAt[o.Number] = time.Time{}
		}
		for record := from; record < a.position[p]; record++ {
			a.processed[p][record] = true
		}
	})
	return isAccepted
}

// hasSkipped reports whether a committed offset is beyond an unprocessed record.
func (a *application) hasSkipped() bool {
	for p, end := range a.committed {
		for record := int64(firstRecord); record < end; record++ {
			if !a.processed[p][record] {
				return true
			}
		}
	}
	return false
}

// cure stops the application, goes back, and starts it again.
func (a *application) cure() {
	a.mayAutoCommit(0, 1) // a consumer commits when it stops
	a.change(func(r *Record) {
		began, refused := r.FirstRefusals()
		earlier := restore.BeforeRefusals(a.events, began, refused, func(string) (unknown [16]byte) { return unknown })
		isExact := r.Refusals().Passed.IsZero() && !a.autoCommits
		var back []Offset
		for p, committed := range a.committed {
			to := max(r.WayBack(partitionOf(p), committed, earlier), 0)
			if isExact && to != committed {
				a.t.Fatalf("partition %d goes from %d to %d, although nothing has passed it", p, committed, to)
			}
			back = append(back, Offset{TopicPartition: partitionOf(p), Offset: to, Committed: committed})
		}
		a.store(back)
		clear(r.Topics)
		a.hasResumed = false
	})
	if a.hasSkipped() {
		a.t.Fatalf("after the cure, the offsets %v skip records", a.committed)
	}
	a.restart(0)
	a.restart(1)
}

const firstRecord = 10

func TestCureSkipsNoRecord(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := &application{t: t, now: time.Unix(1000, 0), processed: [2]map[int64]bool{{}, {}}, position: [2]int64{firstRecord, firstRecord}}
		a.sendsAllPositions, a.autoCommits, a.isVersion2 = a.is("all positions"), a.is("auto-commits"), a.is("version 2")
		a.hasTwoInstances = a.is("two instances")
		a.store(a.offsets(0, 1))
		a.restart(0)
		a.restart(1)
		t.Repeat(map[string]func(*rapid.T){
			"process":      func(*rapid.T) { a.process(a.anyPartition(), true) },
			"policy":       func(*rapid.T) { a.isExempt = !a.isExempt },
			"new producer": func(*rapid.T) { a.startProducer(a.anyPartition()) },
			"restart":      func(*rapid.T) { a.restart(a.anyPartition()) },
			"cure": func(t *rapid.T) {
				if a.stored == nil {
					t.Skip()
				}
				a.cure()
			},
			"": func(t *rapid.T) {
				r := Decode(a.stored)
				if a.hasSkipped() && r.Refusals().Passed.IsZero() && !r.IsPreceded {
					t.Fatalf("the offsets %v skip records, and %s does not show it", a.committed, a.stored)
				}
				if a.hasSkipped() && !a.hasResumed && !r.IsHeld() {
					t.Fatalf("the offsets %v skip records, and %s does not hold them", a.committed, a.stored)
				}
				if r.IsHeld() && !a.autoCommits {
					t.Fatalf("%s holds the offsets without an auto-commit", a.stored)
				}
			},
		})
		if a.stored != nil {
			a.cure()
		}
		a.isExempt = true
		if !a.process(0, true) || a.stored != nil {
			t.Fatalf("after the cure and the exemption, the record is %s", a.stored)
		}
	})
}

func TestRecordOf060Opens(t *testing.T) {
	const stored = `{"topics":{"t":{"id":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1],"partitions":"BgYUAiYjAgo="}},"count":2,"at":6,` +
		`"by":{"id":"c","host":"h","txn":"x"},"members":[12638187200555641996],"txnAtBroker":true,"resumed":9,"producers":[{"name":12638187200555641996,"id":7,"epoch":1}]}`
	want := Partition{WayBack: 10, Refused: 11, First: 1, Since: 5, IsPassed: true, number: 3}
	for _, r := range []*Record{Decode([]byte(stored)), Decode(Decode([]byte(stored)).Encode())} {
		if got := *r.Find(entity.PartitionOf("t", 3)); got != want || !r.IsRefused("a", 7, 1) || r.IsRefused("a", 7, 2) {
			t.Errorf("got %+v from %s", got, r.Encode())
		}
	}
}

func TestStoredRecordsAreHeld(t *testing.T) {
	const start = `{"topics":{"t":{"id":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1],"partitions":"BgYUAiYjAgo="}},"count":2,"at":6` // the partition is passed
	for rest, want := range map[string]bool{
		`}`:                               true, // 0.6.0
		`,"resumed":9}`:                   false,
		`,"passed":7,"plainCommit":true}`: true,
		`,"passed":7,"preceded":true}`:    true,
		`,"passed":7}`:                    false, // by a reset, or by a transaction before the latest refusal
	} {
		if r := Decode([]byte(start + rest)); r.IsHeld() != want || r.IsWaiting("m") {
			t.Errorf("%s: is held: %t; a member waits: %t", rest, r.IsHeld(), r.IsWaiting("m"))
		}
	}
}

func BenchmarkRecordOf10000Partitions(b *testing.B) {
	var offsets []Offset
	for p := range 10_000 {
		offsets = append(offsets, Offset{TopicPartition: partitionOf(p), Offset: 1_000_100, Committed: 1_000_000})
	}
	r := Decode(nil)
	r.Refuse(time.Now(), Client{}, Producer{}, offsets)
	for stored := r.Encode(); b.Loop(); {
		Decode(stored).Encode()
	}
}
