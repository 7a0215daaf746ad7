package mirror

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
)

// Unnoted returns the offsets that were committed at the broker after a backup, and that differ from the group's restored offsets
// (own). The argument encoded is the mirror's record of the group from that backup, and may be nil.
func Unnoted(encoded []byte, own, atBroker []cluster.Offset) (later []cluster.Offset) {
	n := decodeNote(encoded)
	isLater := func(o cluster.Offset) bool { return !n.covers(o) && !contains(own, o) }
	if !slices.ContainsFunc(atBroker, isLater) {
		return nil
	}
	for _, o := range atBroker {
		// At this point, some of the group's offsets at the broker are known to have changed since the backup. So an offset below
		// the restored one may come from a later reset, even if the mirror had already recorded that offset before the backup.
		if restored, ok := find(own, o); isLater(o) || ok && o.Offset < restored.Offset {
			later = append(later, o)
		}
	}
	return later
}

// WasBypassed reports whether the mirror had found, as of a backup, that a client bypasses kcoord and commits directly at the
// broker. Pass the group's encoded record (see the type note) from that backup, or nil.
func WasBypassed(encoded []byte) bool { return decodeNote(encoded).isBypassed }

// WrittenBefore returns the time just after the mirror's latest acknowledged commit. The argument encoded is the mirror's record
// of the group, and may be nil.
func WrittenBefore(encoded []byte) time.Time { return time.UnixMilli(decodeNote(encoded).written + 1) }

// sameWrite is the tolerance for matching a commit at the broker to a write that the mirror has recorded. They count as the same
// write if their times differ by at most this much.
const sameWrite = 2 * time.Second

// MayBeNoted reports whether a commit at the broker may be one of the mirror's own latest writes. It compares the time of the
// commit with the times in the mirror's record, and also returns true if the record has no acknowledged write. If it returns
// false, either the commit is a different one, or the clocks of kcoord and the broker differ.
func MayBeNoted(encoded []byte, committed time.Time) bool {
	n := decodeNote(encoded)
	matches := func(at int64) bool { return committed.Sub(time.UnixMilli(at)).Abs() <= sameWrite }
	return n.written == 0 || matches(n.written) || slices.ContainsFunc(n.sent, func(w write) bool { return matches(w.at) })
}

// SinceBypass returns the offsets at the broker that have changed since the mirror recorded a bypass.
func SinceBypass(encoded []byte, atBroker []cluster.Offset) []cluster.Offset {
	n := decodeNote(encoded)
	return slices.DeleteFunc(slices.Clone(atBroker), func(o cluster.Offset) bool { return contains(n.atBypass, o) })
}

// Covering returns a new version of the mirror's record of a group. The new record allows the mirror to overwrite the offsets in
// atBroker. The argument encoded is the current record, and may be nil.
func Covering(encoded []byte, own, atBroker []cluster.Offset) []byte {
	n := decodeNote(encoded)
	var copies, left []cluster.Offset
	for _, o := range atBroker {
		if _, hasOwn := find(own, o); hasOwn || n.covers(o) && !contains(n.left, o) {
			copies = append(copies, o)
		} else {
			left = append(left, o)
		}
	}
	n.copies, n.left = copies, left
	return n.encode()
}

// IsTurnedOn reports whether the settings turn the mirror on. It is false until the first call of Configure.
func (m *Mirror) IsTurnedOn() bool { return m.config.Load().Enabled }

// IsTurnedOff reports whether the settings turn the mirror off. It is false until the first call of Configure.
func (m *Mirror) IsTurnedOff() bool {
	c := m.config.Load()
	return !c.Enabled && c.Rate > 0
}
