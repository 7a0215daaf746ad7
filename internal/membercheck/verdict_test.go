package membercheck

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/entity"
)

// application reads two partitions, and goes on after a refusal.
type application struct {
	sendsEndOfPoll, sendsAllPositions, subscribes, isVersion2 bool

	position, polled [2]int64
	epoch            int16
	member           Fingerprint
	hasSkipped       [2]bool // since its start

	// These fields stand for its group.
	committed [2]int64
	stored    []byte
	isExempt  bool
}

func (a *application) fetch() {
	r := Decode(a.stored)
	for _, p := range r.All {
		p.WasFetched = true
	}
	a.stored = r.Encode()
}

func (a *application) restart() {
	a.fetch()
	a.position, a.polled, a.hasSkipped = a.committed, a.committed, [2]bool{}
	a.epoch++
	a.member++
}

func (a *application) nextCommit(partition int, records int64) *Commit {
	if a.position[partition] == a.polled[partition] {
		a.polled[partition] += records
	}
	a.position[partition]++
	if !a.sendsEndOfPoll {
		a.position[partition] = a.polled[partition]
	}
	c := &Commit{IsTransactional: true, Epoch: a.epoch}
	if a.isVersion2 {
		a.epoch++
	}
	c.Producer.NextEpoch = a.epoch
	if a.subscribes {
		c.Members = []Fingerprint{a.member}
	}
	for p, offset := range a.polled {
		if p == partition || a.sendsAllPositions {
			c.Offsets = append(c.Offsets, Offset{TopicPartition: entity.PartitionOf("t", int32(p)), Offset: offset, Accepted: a.committed[p]})
		}
	}
	return c
}

func (a *application) process(t *rapid.T) (isAccepted, isInDoubt bool) {
	partition := rapid.IntRange(0, 1).Draw(t, "partition")
	c, r := a.nextCommit(partition, rapid.Int64Range(1, 4).Draw(t, "records")), Decode(a.stored)
	defer func() { a.stored = r.Encode() }()
	if !a.isExempt || r.Skips(c) {
		r.Refuse(c, Client{})
		a.hasSkipped[partition] = a.hasSkipped[partition] || a.polled[partition] > a.committed[partition]
		return false, false
	}
	r.Accept(c)
	for _, o := range c.Offsets {
		if p := r.Find(o.TopicPartition); p != nil && p.IsInDoubt {
			r.Forget(o.TopicPartition)
			isInDoubt = true
		} else if a.hasSkipped[o.Number] {
			t.Fatalf("%+v skips records silently after %s", o, a.stored)
		}
		a.committed[o.Number], a.hasSkipped[o.Number] = o.Offset, false
	}
	return true, isInDoubt
}

func TestNoRecordIsSkippedSilently(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		is := func(name string) bool { return rapid.Bool().Draw(t, name) }
		a := application{
			sendsEndOfPoll: is("end of poll"), sendsAllPositions: is("all positions"), subscribes: is("subscribes"), isVersion2: is("version 2"),
			committed: [2]int64{10, 10},
		}
		a.restart()
		t.Repeat(map[string]func(*rapid.T){
			"process":      func(t *rapid.T) { a.process(t) },
			"policy":       func(*rapid.T) { a.isExempt = !a.isExempt },
			"monitor":      func(*rapid.T) { a.fetch() },
			"new producer": func(*rapid.T) { a.epoch++ },
			"restart":      func(*rapid.T) { a.restart() },
		})
		a.isExempt = true
		a.restart()
		for range 4 {
			if isAccepted, isInDoubt := a.process(t); !isAccepted || isInDoubt && a.subscribes {
				t.Fatalf("after the advice: accepted %t, in doubt %t", isAccepted, isInDoubt)
			}
		}
	})
}

// Member 3 has replaced member 1 in a group without offsets, so it may have begun at the end of the log.
func TestRollingCure(t *testing.T) {
	for member, want := range map[Fingerprint]verdict{2: skipsNothing, 3: maySkip} {
		r := Decode(nil)
		r.Refuse(&Commit{Members: []Fingerprint{1, 2}, Offsets: []Offset{{Offset: 6, Accepted: -1}}}, Client{})
		cured := &Commit{IsTransactional: true, HasMember: true, Member: member, Members: []Fingerprint{2, 3}, Offsets: []Offset{{Offset: 7, Accepted: -1}}}
		if got := r.judge(cured)[0]; got != want {
			t.Errorf("member %d: got %d, want %d", member, got, want)
		}
	}
}

func TestStoredRecordOpens(t *testing.T) {
	const stored = `{"topics":{"t":{"id":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1],"partitions":"BgYUAiYjAgo="}},"count":2,"at":6,` +
		`"by":{"id":"c","host":"h","txn":"x"},"members":[12638187200555641996],"txnAtBroker":true,"resumed":9,"producers":[{"name":2,"id":7,"epoch":1}]}`
	want := Partition{Accepted: 10, Lowest: 11, Highest: 30, Latest: 12, First: 1, Since: 5, WasFetched: true, IsInDoubt: true}
	if r := Decode([]byte(stored)); string(r.Encode()) != stored || r.Members[0] != FingerprintOf("a") || *r.Find(entity.PartitionOf("t", 3)) != want {
		t.Errorf("got %s", r.Encode())
	}
}

func BenchmarkRecordOf10000Partitions(b *testing.B) {
	r, c := Decode(nil), &Commit{}
	for p := range int32(10_000) {
		c.Offsets = append(c.Offsets, Offset{TopicPartition: entity.PartitionOf("t", p), Offset: 1_000_100, Accepted: 1_000_000})
	}
	r.Refuse(c, Client{})
	for stored := r.Encode(); b.Loop(); {
		Decode(stored).Encode()
	}
}
