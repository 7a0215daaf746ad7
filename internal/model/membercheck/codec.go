package membercheck

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/internal/codec/varint"
)

// Decode is the reverse of Encode. For a missing or unreadable value, it returns a Record without offsets.
func Decode(value []byte) *Record { return decodeInto(new(Record), value) }

func decodeInto(r *Record, value []byte) *Record {
	if json.Unmarshal(value, r) != nil || r.Topics == nil {
		return &Record{Topics: map[string]Topic{}}
	}
	if r.Passed == 0 && r.Resumed == 0 && r.hasPassed() { // derive HasPlainCommit, because release 0.6.0 did not store it
		r.HasPlainCommit = true
	}
	return r
}

// NoRefusals is the stored form of an empty Record with IsGuarded set: the broker owns the group, kcoord checks its transactional
// commits, and no refusal is on record.
const NoRefusals = "{}"

// Encode returns the stored form of the record. A record without offsets is stored as nil, or as NoRefusals if IsGuarded is set.
func (r *Record) Encode() []byte { return new(Cache).Encode(r) }

// Cache keeps the topics of a group's latest Record, both decoded and encoded. That saves work, because a group may have
// thousands of partitions, and most requests change none of the topics. The cache never affects the results of its methods, so a
// caller may encode a Record and then decide not to store it. The zero value is empty.
type Cache struct {
	prefix []byte // the start of the stored form, up to the field after the topics
	topics map[string]Topic
	size   int
}

// Size returns the memory of the cache, in bytes. The cache may be nil.
func (c *Cache) Size() int {
	if c == nil {
		return 0
	}
	return c.size
}

// Decode returns the same as the function Decode, but skips the work for topics that are cached.
func (c *Cache) Decode(value []byte) *Record {
	if rest, isCached := bytes.CutPrefix(value, c.prefix); isCached && c.prefix != nil {
		return decodeInto(&Record{Topics: maps.Clone(c.topics)}, append([]byte("{"), rest...))
	}
	r := Decode(value)
	c.Encode(r)
	return r
}

// Encode is like Record.Encode. The caller must not change the result.
func (c *Cache) Encode(r *Record) []byte {
	*c = Cache{}
	switch {
	case len(r.Topics) > 0:
	case r.IsGuarded:
		return []byte(NoRefusals)
	default:
		return nil
	}
	const start, topicBytes, partitionBytes = `{"topics":{`, 128, 40
	others := *r
	others.Topics = nil
	rest := marshal(&others)[len("{"):]
	size := len(start) + len("}") + len(rest)
	for name, t := range r.Topics {
		if t.encoded == nil {
			t.encoded = t.encode(name)
			r.Topics[name] = t
		}
		size += len(t.encoded) + len(",")
	}
	value := append(make([]byte, 0, size), start...)
	for _, name := range slices.Sorted(maps.Keys(r.Topics)) {
		t, at := r.Topics[name], len(value)
		value = append(value, t.encoded...)
		t.encoded = value[at:] // stop referring to the previous encoding, so that it can be freed
		r.Topics[name] = t
		value = append(value, ',')
		c.size += topicBytes + partitionBytes*len(t.Partitions)
	}
	value = append(value[:len(value)-len(",")], "},"...)
	c.prefix, c.topics, c.size = value, maps.Clone(r.Topics), c.size+size
	return append(value, rest...)
}

// encode returns the topic as a field of a JSON object.
func (t Topic) encode(name string) []byte {
	stored := struct {
		ID         [16]byte `json:"id"`
		Partitions []byte   `json:"partitions"`
	}{t.ID, t.Partitions.encode()}
	return slices.Concat(marshal(name), []byte(":"), marshal(stored))
}

func marshal(v any) []byte {
	value, _ := json.Marshal(v) // cannot fail for these types
	return value
}

// The stored flags of a partition.
const (
	// wasFetched is always set, for compatibility with release 0.6.0, which may still run on the leader of a quorum. Without the
	// flag, that release could refuse the commits of an application that has restarted.
	wasFetched = 1 << iota
	isPassed
)

// encode returns the partitions as varints. It stores Refused minus WayBack, and Since minus the Since of the previous partition.
// Each partition also has two fields that are always zero here. Only release 0.6.0 uses them, for further refused offsets.
func (all partitions) encode() []byte {
	const usualBytes = 16
	b := make([]byte, 0, usualBytes*len(all))
	var since int64
	for _, p := range all {
		flags := int64(wasFetched)
		if p.IsPassed {
			flags |= isPassed
		}
		for _, n := range [...]int64{int64(p.number), flags, p.WayBack, p.Refused - p.WayBack, 0, 0, p.First, p.Since - since} {
			b = binary.AppendVarint(b, n)
		}
		since = p.Since
	}
	return b
}

// UnmarshalJSON reads the result of encode from a JSON string.
func (all *partitions) UnmarshalJSON(value []byte) error {
	var r varint.Reader
	if err := json.Unmarshal(value, &r.Rest); err != nil {
		return err
	}
	*all = partitions{}
	for since := int64(0); len(r.Rest) > 0; {
		number, flags := int32(r.Int()), r.Int()
		p := Partition{number: number, IsPassed: flags&isPassed != 0, WayBack: r.Int()}
		p.Refused = p.WayBack + r.Int()
		_, _ = r.Int(), r.Int()
		p.First = r.Int()
		p.Since = since + r.Int()
		*all, since = append(*all, p), p.Since
	}
	if r.IsDamaged {
		return errors.New("membercheck: the partitions are damaged")
	}
	return nil
}
