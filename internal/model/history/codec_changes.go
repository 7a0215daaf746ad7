package history

import (
	"encoding/binary"

	"github.com/kcoord/kcoord/internal/codec/varint"
)

// maxMetadata limits the metadata of all offsets in one event, in bytes. The rest of a change needs no limit, because it is
// smaller than Kafka's record for the same offset. An event is stored twice, and must fit well into the 16 MiB that a group may
// take on disk.
const maxMetadata = 2 << 20

// A stored position begins with these flags. A flag says that its field follows, because it differs from the same field in the
// previous change. Before is compared with the previous Before, and After with the previous After. Numbers are stored as
// differences.
const (
	hasOffset = 1 << iota
	hasCommitted
	hasLeaderEpoch
	hasTopicID
	hasMetadata // the position has metadata; it does not depend on the previous one
	hasTopic    // only in Before: the topic differs from that of the previous change
	allFlags    = 1<<iota - 1
)

// appendChanges encodes each change as Before, After, the topic and the partition. It omits the topic if the previous change has
// the same one.
func appendChanges(b []byte, changes []Change) []byte {
	var last Change
	room := maxMetadata
	for _, c := range changes {
		if size := len(c.Before.Metadata) + len(c.After.Metadata); size <= room {
			room -= size
		} else {
			c.Before.Metadata, c.After.Metadata = "", ""
		}
		flagsAt := len(b)
		b = appendPosition(appendPosition(b, &last.Before, &c.Before), &last.After, &c.After)
		if c.Topic != last.Topic {
			b[flagsAt] |= hasTopic
			b = varint.AppendSized(b, c.Topic)
		}
		b = binary.AppendVarint(b, int64(c.Partition-last.Partition))
		last = c
	}
	return b
}

func appendPosition(b []byte, last, p *Position) []byte {
	flagsAt := len(b)
	b = append(b, 0)
	for i, by := range [...]int64{p.Offset - last.Offset, millis(p.Committed) - millis(last.Committed), int64(p.LeaderEpoch - last.LeaderEpoch)} {
		if by != 0 {
			b[flagsAt] |= hasOffset << i
			b = binary.AppendVarint(b, by)
		}
	}
	if p.TopicID != last.TopicID {
		b[flagsAt] |= hasTopicID
		b = append(b, p.TopicID[:]...)
	}
	if p.Metadata != "" {
		b[flagsAt] |= hasMetadata
		b = varint.AppendSized(b, p.Metadata)
	}
	return b
}

func decodeChanges(b []byte) (_ []Change, ok bool) {
	changes := make([]Change, 0, 32) // on the stack, so that most events need one allocation
	r := varint.Reader{Rest: b}
	var c Change
	for len(r.Rest) > 0 {
		flags := readPosition(&r, &c.Before)
		readPosition(&r, &c.After)
		if flags&hasTopic != 0 {
			c.Topic = string(r.Sized())
		}
		c.Partition += int32(r.Int())
		changes = append(changes, c)
	}
	return append([]Change(nil), changes...), !r.IsDamaged
}

// A Context is stored in two bytes. The first holds the Relation and isDatedBit, and the second holds the usual Step.
const (
	relationBits = 0x07
	isDatedBit   = 0x08
)

func appendContexts(b []byte, changes []Change) []byte {
	for _, c := range changes {
		first := byte(c.Committer)
		if c.IsDated {
			first |= isDatedBit
		}
		b = append(b, first, byte(c.Usual))
	}
	return b
}

func decodeContexts(b []byte, changes []Change) (ok bool) {
	if len(b) != 2*len(changes) {
		return false
	}
	for i := range changes {
		changes[i].Context = Context{Relation(b[2*i] & relationBits), Step(b[2*i+1]), b[2*i]&isDatedBit != 0}
	}
	return true
}

// readPosition reads a change's Before or After into p. Positions are stored as differences, so p must hold the previous change's
// Before or After, respectively.
func readPosition(r *varint.Reader, p *Position) (flags byte) {
	if b := r.Bytes(1); len(b) == 1 {
		flags = b[0]
	}
	if flags > allFlags {
		r.Fail()
	}
	if flags&hasOffset != 0 {
		p.Offset += r.Int()
	}
	if flags&hasCommitted != 0 {
		p.Committed = instant(millis(p.Committed) + r.Int())
	}
	if flags&hasLeaderEpoch != 0 {
		p.LeaderEpoch += int32(r.Int())
	}
	if flags&hasTopicID != 0 {
		copy(p.TopicID[:], r.Bytes(len(p.TopicID)))
	}
	p.Metadata = ""
	if flags&hasMetadata != 0 {
		p.Metadata = string(r.Sized())
	}
	return flags
}
