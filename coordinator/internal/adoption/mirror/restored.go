package mirror

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
)

// Unnoted returns the broker's offsets that differ from those of a restored group, and that were committed after the backup of
// the mirror's record. The argument encoded is that record, and may be nil.
func Unnoted(encoded []byte, own, atBroker []cluster.Offset) (later []cluster.Offset) {
	n := decodeNote(encoded)
	isLater := func(o cluster.Offset) bool { return !n.covers(o) && !contains(own, o) }
	if !slices.ContainsFunc(atBroker, isLater) {
		return nil
	}
	for _, o := range atBroker {
		// The broker's group has changed, so a reset may also have led back to an offset that the note covers.
		if restored, ok := find(own, o); isLater(o) || ok && o.Offset < restored.Offset {
			later = append(later, o)
		}
	}
	return later
}

// WasBypassed reports whether the mirror's last round before a backup found that a client bypasses kcoord. The argument encoded
// is the mirror's record of the group, and may be nil.
func WasBypassed(encoded []byte) bool { return decodeNote(encoded).isBypassed }

// WrittenBefore returns the time just after the mirror's latest acknowledged commit. The argument encoded is the mirror's record
// of the group, and may be nil.
func WrittenBefore(encoded []byte) time.Time { return time.UnixMilli(decodeNote(encoded).written + 1) }

// sameWrite is the largest difference between the broker's time of a commit and the time that the mirror recorded, at which both
// still count as the same write.
const sameWrite = 2 * time.Second

// MayBeNoted reports whether a commit at the broker may be one of the latest writes in the mirror's record. That is so if their
// times match, or if the record has no such time. A false result means that it is a different commit, or that the clocks differ.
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

// Covering returns an updated record of the mirror that allows it to replace the offsets at the broker. The argument encoded is
// the current record, and may be nil.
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
