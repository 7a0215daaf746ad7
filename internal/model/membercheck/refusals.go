package membercheck

import (
	"cmp"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Client is the sender of a transactional commit.
type Client struct {
	ID              string `json:"id"`
	Host            string `json:"host"`
	TransactionalID string `json:"txn"`
}

// clone returns a copy with its own strings. The original strings may point into a request, and would keep it in memory.
func (c Client) clone() Client {
	return Client{strings.Clone(c.ID), strings.Clone(c.Host), strings.Clone(c.TransactionalID)}
}

// Cause says why commits are refused.
type Cause uint8

const (
	// NoMember means that the commit names no member, and that the setting transaction.offset.commit.legacy refuses such commits.
	NoMember Cause = iota + 1
	// NotRestarted means that the group may now commit without naming a member, but kcoord still refuses the producers that it
	// refused earlier, until they restart.
	NotRestarted
	_ // unused; keeps the value of StaleMember the same as in earlier releases
	// StaleMember means that the commit comes from a stale member. Kafka refuses such commits too.
	StaleMember
)

// Refusals describes the refused commits of a group. It is zero if there are none.
type Refusals struct {
	Cause         Cause
	Since, Last   time.Time
	Count         int64
	By            Client // the sender of the latest refused commit
	Code          int16  // the error code; set only for StaleMember
	IsTxnAtBroker bool
	HasNoOffset   bool // a partition had no offset before its first refusal, and still has none
	IsHeld        bool // see Record.IsHeld
	IsGuarded     bool // the broker owns the group

	// Passed is when a commit moved one of the group's offsets beyond its value from before the refusals, or zero if none has. If
	// Passed is set, Partition is one of the partitions whose offset has moved that far.
	Passed    time.Time
	Partition entity.TopicPartition
	// HasResumed means that Passed is set, and that a transaction has committed to the group since the latest refusal.
	HasResumed bool
}

// Refusals sums up the record.
func (r *Record) Refusals() (all Refusals) {
	if len(r.Topics) == 0 {
		return all
	}
	all = Refusals{Cause: NoMember, Count: r.Count, By: r.By, IsTxnAtBroker: r.IsTxnAtBroker, IsHeld: r.IsHeld(), IsGuarded: r.IsGuarded}
	all.Since, all.Last = time.UnixMilli(r.firstRefusal()), time.UnixMilli(r.At)
	for tp, p := range r.All {
		all.HasNoOffset = all.HasNoOffset || p.WayBack < 0 && !p.IsPassed
		if p.IsPassed && all.Passed.IsZero() {
			all.Passed, all.Partition, all.HasResumed = time.UnixMilli(cmp.Or(r.Passed, r.At)), tp, r.Resumed != 0
		}
	}
	return all
}

// shrunk returns a copy of r with only the data that the method Record.Refusals needs. A Table keeps this copy even after the
// group is evicted from memory, so it should be small.
func (r *Record) shrunk() *Record {
	small := *r
	small.Topics, small.Producers, small.Inputs, small.Hold = make(map[string]Topic, len(r.Topics)), nil, nil, nil
	for name, t := range r.Topics {
		small.Topics[name] = Topic{ID: t.ID, Partitions: t.Partitions.firstOfEachKind()}
	}
	return &small
}

// firstOfEachKind keeps at most four partitions: the first one for each combination of the conditions IsPassed and WayBack < 0.
// In each kept partition, Since becomes the earliest Since of all partitions with the same combination.
func (all partitions) firstOfEachKind() (kept partitions) {
	for i := range all {
		p, k := &all[i], 0
		for k < len(kept) && (kept[k].IsPassed != p.IsPassed || (kept[k].WayBack < 0) != (p.WayBack < 0)) {
			k++
		}
		if k == len(kept) {
			kept = append(kept, *p)
		}
		kept[k].Since = min(kept[k].Since, p.Since)
	}
	return kept
}

// Warning is an effect of the state machine. It reports a commit without a member, which was either refused, or accepted because
// the policy is "warn".
type Warning struct {
	Group    string
	By       Client
	Version  int16 // the API version of the request
	Cause    Cause // zero if the commit was accepted
	Unlogged int   // how many warnings about the group were suppressed since the previous one
}
