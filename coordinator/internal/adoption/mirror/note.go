package mirror

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/codec/varint"
)

// find returns the element of list that has the same partition as o. It relies on the order: all lists of offsets in this package
// are sorted.
func find(list []cluster.Offset, o cluster.Offset) (cluster.Offset, bool) {
	if i, ok := slices.BinarySearchFunc(list, o, cluster.ByPartition); ok {
		return list[i], true
	}
	return cluster.Offset{}, false
}

// contains reports whether list has an element with the same partition and offset as o. It ignores leader epoch and metadata.
func contains(list []cluster.Offset, o cluster.Offset) bool {
	found, ok := find(list, o)
	return ok && found.Offset == o.Offset
}

// Label identifies the mirror's record (see note) among a group's private records.
const Label = "mirror"

// note is the mirror's record of a group. It stores neither leader epochs nor metadata.
type note struct {
	copies []cluster.Offset // offsets at the broker that the mirror may replace or delete
	left   []cluster.Offset // the broker's offsets for partitions that had none in kcoord; routine mirroring does not delete them
	sent   []write          // commits of the mirror whose result is unknown, oldest first
	atTake []cluster.Offset // the broker's offsets when kcoord took the group; kept while forwarded commits may still arrive

	// isBypassed means that a client has committed at the broker directly, and that the operator has not yet chosen between
	// kcoord's offsets and the broker's. Each attempt to copy the group detects a bypass from scratch, so isBypassed and
	// atBypass are stored only for a restore from a backup.
	isBypassed bool
	atBypass   []cluster.Offset // the broker's offsets when the mirror last found that a client bypasses kcoord

	// The following times are in Unix milliseconds. 0 means never.
	taken     int64 // when kcoord took the group from the broker; cleared with atTake
	refreshed int64 // when the mirror last wrote all offsets, which restarts the broker's retention time
	written   int64 // when the broker last acknowledged a commit of the mirror
	deleted   int64 // when a round first saw that kcoord had deleted the group
	// unanswered is the latest time at which a request to change the group at the broker got no response.
	unanswered int64
}

// write is a commit that may have reached the broker, or may still reach it.
type write struct {
	at      int64
	offsets []cluster.Offset
}

// Taken returns the encoded record (see the type note) in which the mirror tracks a group's offsets at the broker. Use it for a
// group that kcoord takes over, and pass the offsets that the broker has.
func Taken(offsets []cluster.Offset, now time.Time) []byte {
	copies := slices.SortedFunc(slices.Values(offsets), cluster.ByPartition)
	return note{copies: copies, atTake: copies, taken: now.UnixMilli()}.encode()
}

// covers reports whether the mirror may replace an offset at the broker.
func (n note) covers(o cluster.Offset) bool {
	return contains(n.copies, o) || contains(n.left, o) ||
		slices.ContainsFunc(n.sent, func(w write) bool { return contains(w.offsets, o) })
}

// lastInSync returns the latest time at which the mirror knew all of the group's offsets at the broker, or 0.
func (n note) lastInSync() int64 { return max(n.written, n.refreshed, n.taken) }

// forgetOldWrites forgets the unanswered requests that are too old to still reach the broker.
func (n *note) forgetOldWrites(now time.Time) {
	isOld := func(at int64) bool { return now.Sub(time.UnixMilli(at)).Abs() > lateWrites }
	n.sent = slices.DeleteFunc(n.sent, func(w write) bool { return isOld(w.at) })
	if isOld(n.unanswered) {
		n.unanswered = 0
	}
}

// mayOvertake reports whether an unanswered commit of the mirror could still arrive, and leave the broker with higher offsets
// than the given ones.
func (n note) mayOvertake(offsets []cluster.Offset) bool {
	isAhead := func(o cluster.Offset) bool {
		own, hasOwn := find(offsets, o)
		return !hasOwn || o.Offset > own.Offset
	}
	return n.unanswered != 0 && slices.ContainsFunc(n.sent, func(w write) bool { return slices.ContainsFunc(w.offsets, isAhead) })
}

// isBlank reports whether the mirror has not yet written anything at the broker, or accepted any offset there as its own copy.
func (n note) isBlank() bool {
	return len(n.copies)+len(n.left)+len(n.sent) == 0 && n.taken == 0 && n.refreshed == 0 && n.unanswered == 0
}

// encode serializes the note. It returns nil if the note is blank (see isBlank) and records no client that bypasses kcoord. The
// broker then cannot have the group, so nothing needs to be stored. Later releases may append fields.
func (n note) encode() []byte {
	if n.isBlank() && !n.isBypassed {
		return nil
	}
	b := make([]byte, 0, 128+12*len(n.copies)*(1+len(n.sent)))
	for _, v := range []int64{n.taken, n.refreshed, n.deleted, int64(len(n.sent))} {
		b = binary.AppendVarint(b, v)
	}
	for _, w := range n.sent {
		b = appendOffsets(binary.AppendVarint(b, w.at), w.offsets)
	}
	b = binary.AppendVarint(appendOffsets(appendOffsets(appendOffsets(b, n.copies), n.left), n.atTake), n.unanswered)
	var isBypassed int64
	if n.isBypassed {
		isBypassed = 1
	}
	return binary.AppendVarint(appendOffsets(binary.AppendVarint(b, isBypassed), n.atBypass), n.written)
}

// appendOffsets appends the encoded offsets to b. It writes each topic's name only once, with the topic's first partition.
func appendOffsets(b []byte, offsets []cluster.Offset) []byte {
	b = binary.AppendVarint(b, int64(len(offsets)))
	topic := ""
	for _, o := range offsets {
		if o.Topic == topic {
			b = append(b, 0)
		} else {
			topic = o.Topic
			b = varint.AppendSized(b, topic)
		}
		b = binary.AppendVarint(binary.AppendVarint(b, int64(o.Partition)), o.Offset)
	}
	return b
}

// decodeNote returns an empty note for damaged bytes. The mirror then treats the broker's offsets as another client's.
func decodeNote(b []byte) note {
	r := &varint.Reader{Rest: b}
	n := note{taken: r.Int(), refreshed: r.Int(), deleted: r.Int()}
	for range r.Count() {
		n.sent = append(n.sent, write{at: r.Int(), offsets: readOffsets(r)})
	}
	n.copies, n.left, n.atTake = readOffsets(r), readOffsets(r), readOffsets(r)
	if len(r.Rest) > 0 {
		n.unanswered = r.Int()
	} else if len(n.sent) > 0 { // a record from release e65fcdbe ends before this field, so use the time of the last commit in n.sent
		n.unanswered = n.sent[len(n.sent)-1].at
	}
	if len(r.Rest) > 0 {
		n.isBypassed = r.Int() != 0
		n.atBypass = readOffsets(r)
	}
	if len(r.Rest) > 0 {
		n.written = r.Int()
	}
	if r.IsDamaged {
		return note{}
	}
	return n
}

func readOffsets(r *varint.Reader) []cluster.Offset {
	offsets, topic := make([]cluster.Offset, r.Count()), ""
	for i := range offsets {
		if name := r.Sized(); len(name) > 0 {
			topic = string(name)
		}
		offsets[i] = cluster.Offset{Topic: topic, Partition: int32(r.Int()), Offset: r.Int()}
	}
	return offsets
}
