package membercheck

import "slices"

// Hold describes a group at the moment when kcoord began to withhold its offsets from consumers.
type Hold struct {
	// Readers lists the members that the group had when kcoord began to withhold its offsets. They may have read past the records
	// of the refused transactions. Members that join later get no offsets, so they have read nothing.
	Readers []Fingerprint `json:"readers,omitempty"`
}

// IsHeld reports whether kcoord must withhold the group's offsets from consumers. That is so if an auto-commit may have moved the
// offsets past the records of a refused transaction, and no transaction has committed since the latest refusal.
func (r *Record) IsHeld() bool {
	if len(r.Topics) == 0 || r.Resumed != 0 || r.IsGuarded {
		return false
	}
	return r.IsPreceded || r.HasPlainCommit && r.hasPassed()
}

func (r *Record) hasPassed() bool {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if p.IsPassed {
				return true
			}
		}
	}
	return false
}

// UpdateHold sets r.Hold if IsHeld is true, and clears it otherwise. The function members returns the ids of the group's members.
// It is called only when r.Hold is newly set.
func (r *Record) UpdateHold(members func() []string) {
	if !r.IsHeld() {
		r.Hold = nil
	} else if r.Hold == nil {
		r.Hold = &Hold{}
		for _, id := range members() {
			r.Hold.Readers = append(r.Hold.Readers, FingerprintOf(id))
		}
		slices.Sort(r.Hold.Readers)
	}
}

// IsWaiting reports whether a member has joined while kcoord withholds the group's offsets, so that it has never received an
// offset.
func (r *Record) IsWaiting(memberID string) bool {
	if r.Hold == nil {
		return false
	}
	_, isReader := slices.BinarySearch(r.Hold.Readers, FingerprintOf(memberID))
	return !isReader
}
