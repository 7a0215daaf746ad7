package history

import "encoding/binary"

// maxMetadata limits the metadata of all offsets in one event, in bytes. The rest of a change is smaller than the record
// of Kafka that it describes. An event must fit well into the 16 MiB that a name may take on disk, where it is stored twice.
const maxMetadata = 2 << 20

// A stored position begins with these flags. Each says that a field differs from the previous position of the same side,
// and follows. Numbers are stored as differences.
const (
	hasOffset = 1 << iota
	hasCommitted
	hasLeaderEpoch
	hasTopicID
	hasMetadata // the position has metadata; it does not depend on the previous one
	hasTopic    // only in Before: the topic differs from that of the previous change
	allFlags    = 1<<iota - 1
)

// appendChanges stores each change as Before, After, the topic if it is new, and the partition.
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
			b = appendSized(b, c.Topic)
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
		b = appendSized(b, p.Metadata)
	}
	return b
}

func appendSized(b []byte, s string) []byte {
	return append(binary.AppendVarint(b, int64(len(s))), s...)
}

func decodeChanges(b []byte) (changes []Change, ok bool) {
	r := changeReader{rest: b}
	var c Change
	for len(r.rest) > 0 {
		flags := r.position(&c.Before)
		r.position(&c.After)
		if flags&hasTopic != 0 {
			c.Topic = string(r.take(r.int()))
		}
		c.Partition += int32(r.int())
		changes = append(changes, c)
	}
	return changes, !r.isDamaged
}

// A stored context is two bytes: the relation with the flag below, and the usual step.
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

// changeReader returns zero values once it has found damage.
type changeReader struct {
	rest      []byte
	isDamaged bool
}

// position turns the previous position of a side into the next one.
func (r *changeReader) position(p *Position) (flags byte) {
	if b := r.take(1); len(b) == 1 {
		flags = b[0]
	}
	if flags > allFlags {
		r.fail()
	}
	if flags&hasOffset != 0 {
		p.Offset += r.int()
	}
	if flags&hasCommitted != 0 {
		p.Committed = instant(millis(p.Committed) + r.int())
	}
	if flags&hasLeaderEpoch != 0 {
		p.LeaderEpoch += int32(r.int())
	}
	if flags&hasTopicID != 0 {
		copy(p.TopicID[:], r.take(int64(len(p.TopicID))))
	}
	p.Metadata = ""
	if flags&hasMetadata != 0 {
		p.Metadata = string(r.take(r.int()))
	}
	return flags
}

func (r *changeReader) int() int64 {
	n, size := binary.Varint(r.rest)
	if size <= 0 {
		r.fail()
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *changeReader) take(n int64) (b []byte) {
	if n < 0 || n > int64(len(r.rest)) {
		r.fail()
		return nil
	}
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

func (r *changeReader) fail() { r.rest, r.isDamaged = nil, true }
