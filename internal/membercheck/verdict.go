package membercheck

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/entity"
)

// Commit is a commit to a group that has or gets a Record.
type Commit struct {
	At      time.Time
	Offsets []Offset
	Members []Fingerprint // of the group now

	// The other fields are zero outside a transaction.
	IsTransactional, HasMember bool
	Member                     Fingerprint
	Producer                   Producer
	Epoch                      int16
}

// Offset is one partition of a Commit.
type Offset struct {
	entity.TopicPartition
	TopicID  [16]byte
	Offset   int64
	Accepted int64 // the committed offset, or -1
}

// verdict says whether a commit skips the records of refused transactions.
type verdict uint8

const (
	skipsNothing verdict = iota
	maySkip
	skips
)

// judge returns the verdict for each offset. The package comment has the rules.
func (r *Record) judge(c *Commit) []verdict {
	isNext, haveMembersLeft, isSameProducer := c.isOfNextRecord(), r.haveMembersLeft(c.Members), r.isSameProducer(c)
	isSameMember := slices.Contains(r.Members, c.Member)
	verdicts := make([]verdict, len(c.Offsets))
	for i, o := range c.Offsets {
		p := r.current(o)
		if p == nil || !p.HasRecords() || min(p.Highest, o.Offset) <= o.Accepted {
			continue
		}
		isAtStart, hasGoneBack := o.Offset <= max(p.Lowest, o.Accepted+1), o.Offset < p.Latest
		mayBeAtEnd := o.Accepted < 0 && o.Offset >= p.Highest // because of auto.offset.reset
		seemsRestarted := p.WasFetched && !isSameProducer
		switch {
		case isNext, isAtStart && hasGoneBack, seemsRestarted && haveMembersLeft && !mayBeAtEnd:
			verdicts[i] = skipsNothing
		case c.HasMember && (isSameMember || !mayBeAtEnd):
			verdicts[i] = skipsNothing
		case c.HasMember, !c.IsTransactional:
			verdicts[i] = maySkip
		case isSameProducer, !p.WasFetched && !hasGoneBack && !isAtStart:
			verdicts[i] = skips
		default:
			verdicts[i] = maySkip
		}
	}
	return verdicts
}

// isOfNextRecord reports whether a transaction commits one record, and names no other partition.
func (c *Commit) isOfNextRecord() bool {
	return c.IsTransactional && len(c.Offsets) == 1 && c.Offsets[0].Offset == max(c.Offsets[0].Accepted, 0)+1
}

// haveMembersLeft is false if the group had no members, as with assign().
func (r *Record) haveMembersLeft(current []Fingerprint) bool {
	return len(r.Members) > 0 && !slices.ContainsFunc(current, func(id Fingerprint) bool { return slices.Contains(r.Members, id) })
}

func (r *Record) isSameProducer(c *Commit) bool {
	return slices.ContainsFunc(r.Producers, func(p Producer) bool {
		return p.Name == c.Producer.Name && p.ID == c.Producer.ID && c.Epoch <= p.NextEpoch
	})
}

// Skips reports whether a commit must be refused, although its group is exempt.
func (r *Record) Skips(c *Commit) bool { return slices.Contains(r.judge(c), skips) }

// Accept forgets the partitions of an accepted commit, or marks them as in doubt.
func (r *Record) Accept(c *Commit) {
	for i, v := range r.judge(c) {
		switch o := c.Offsets[i]; {
		case v != skipsNothing:
			if p := r.Find(o.TopicPartition); p != nil { // a request can name a partition twice
				p.IsInDoubt = true
			}
		case c.HasMember, o.Offset > o.Accepted, r.current(o) == nil:
			r.Forget(o.TopicPartition)
		}
	}
	if r.isSameProducer(c) {
		r.setProducer(c.Producer)
	} else if c.IsTransactional && r.Resumed == 0 {
		r.Resumed = c.At.UnixMilli()
	}
	for tp, p := range r.All {
		if !p.HasRecords() {
			r.Forget(tp)
		}
	}
}

// HasRestarted reports whether a commit skips nothing, and the application seems restarted in all partitions.
func (r *Record) HasRestarted(c *Commit) bool {
	for _, p := range r.All {
		if !p.WasFetched && p.HasRecords() {
			return false
		}
	}
	return !r.isSameProducer(c) && !slices.ContainsFunc(r.judge(c), func(v verdict) bool { return v != skipsNothing })
}

// MayRun reports whether an application may still run that has gone past refused records.
func (r *Record) MayRun(members []Fingerprint) bool {
	for _, p := range r.All {
		if p.HasRecords() {
			return !r.haveMembersLeft(members)
		}
	}
	return false
}
