package history

import "slices"

// Passage announces that kcoord forwards a request that changes a group at the broker, so that the history's event can name the
// author. The forwarding node announces it twice with the same ID: before the broker gets the request, and again with its
// Outcome. Nodes of a quorum exchange this type, so its fields never change.
type Passage struct {
	ID         uint64
	Outcome    Outcome
	By         Actor
	Connection uint64
	// Marks has the Mark of each committed offset, in any order. It is empty for a deletion.
	Marks []uint64
	// IsPlan means that the request is part of an operator's plan. Detail is then the reason for the plan.
	IsPlan bool
	Detail string
}

// Outcome is the broker's answer to a Passage.
type Outcome uint8

const (
	InFlight Outcome = iota
	Accepted
	NotAccepted // the broker has refused the request, or its answer is unknown
)

// Mark returns a fingerprint of a committed offset, which is enough to find the request that committed it. The fingerprint leaves
// out the topic, because a request may identify the topic by id instead of by name.
func Mark(partition int32, offset int64) uint64 {
	return uint64(offset) ^ uint64(partition)*0x9e3779b97f4a7c15
}

// Answered returns the Passage that announces whether the broker has accepted the request of p. It has the same ID as p.
func (p *Passage) Answered(isAccepted bool) *Passage {
	if isAccepted {
		return &Passage{ID: p.ID, Outcome: Accepted}
	}
	return &Passage{ID: p.ID, Outcome: NotAccepted}
}

// Sorted returns a copy with sorted marks.
func (p *Passage) Sorted() Passage {
	sorted := *p
	sorted.Marks = slices.Clone(p.Marks)
	slices.Sort(sorted.Marks)
	return sorted
}
