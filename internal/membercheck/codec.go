package membercheck

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/internal/varint"
)

// Decode is the reverse of Encode. A missing or unreadable value has no offsets.
func Decode(value []byte) *Record {
	r := new(Record)
	if json.Unmarshal(value, r) != nil || r.Topics == nil {
		return &Record{Topics: map[string]Topic{}}
	}
	if r.Passed == 0 && r.Resumed == 0 && r.hasPassed() { // 0.6.0 has not stored the kind of the commit
		r.HasPlainCommit = true
	}
	return r
}

// NoRefusals is the stored form of a guarded group without refusals.
const NoRefusals = "{}"

// Encode returns the stored form. If no offset is left, that is nil, or NoRefusals for a guarded group.
func (r *Record) Encode() []byte {
	switch {
	case len(r.Topics) > 0:
	case r.IsGuarded:
		return []byte(NoRefusals)
	default:
		return nil
	}
	value, _ := json.Marshal(r) // cannot fail for these types
	return value
}

// partitions is stored as varints, because a group may have thousands, and each of its requests reads them.
type partitions map[int32]*Partition

// The stored flags of a partition.
const (
	// wasFetched is always set. Without it, a leader of 0.6.0 could refuse an application that has started again.
	wasFetched = 1 << iota
	isPassed
)

// MarshalJSON writes each number as the difference from a similar one. The two zeros are further refused offsets, which only
// 0.6.0 uses.
func (all partitions) MarshalJSON() ([]byte, error) {
	var b []byte
	var since int64
	for _, number := range slices.Sorted(maps.Keys(all)) {
		p, flags := all[number], int64(wasFetched)
		if p.IsPassed {
			flags |= isPassed
		}
		for _, n := range [...]int64{int64(number), flags, p.WayBack, p.Refused - p.WayBack, 0, 0, p.First, p.Since - since} {
			b = binary.AppendVarint(b, n)
		}
		since = p.Since
	}
	return json.Marshal(b)
}

// UnmarshalJSON is the reverse of MarshalJSON.
func (all *partitions) UnmarshalJSON(value []byte) error {
	var r varint.Reader
	if err := json.Unmarshal(value, &r.Rest); err != nil {
		return err
	}
	*all = partitions{}
	for since := int64(0); len(r.Rest) > 0; {
		number, flags := int32(r.Int()), r.Int()
		p := &Partition{IsPassed: flags&isPassed != 0, WayBack: r.Int()}
		p.Refused = p.WayBack + r.Int()
		_, _ = r.Int(), r.Int()
		p.First = r.Int()
		p.Since = since + r.Int()
		(*all)[number], since = p, p.Since
	}
	if r.IsDamaged {
		return errors.New("membercheck: the partitions are damaged")
	}
	return nil
}
