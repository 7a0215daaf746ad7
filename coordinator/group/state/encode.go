package state

import (
	"encoding/binary"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
)

// offsetEncoder encodes committed offsets. Most records of one request differ only in the partition and the offset. The
// partition is at the end of the key, and the offset is in the value, after its version. The encoder copies everything
// else from the previous record.
type offsetEncoder struct {
	group, topic string
	key          []byte // the encoded key for group and topic

	last    Offset // the offset whose encoding is in offsetEncoder.value
	version int16
	value   []byte
}

const partitionSize, offsetPosition = 4, 2 // bytes

func (e *offsetEncoder) appendKey(dst []byte, r *Record) ([]byte, error) {
	if r.LegacyKey {
		k := groupmeta.LegacyOffsetCommitKey{Group: r.Group, Topic: r.Topic, Partition: r.Partition}
		return k.AppendTo(dst)
	}
	if len(e.key) == 0 || r.Group != e.group || r.Topic != e.topic {
		k := groupmeta.OffsetCommitKey{Group: r.Group, Topic: r.Topic}
		key, err := k.AppendTo(e.key[:0])
		e.key = key
		if err != nil {
			e.key = nil
			return dst, err
		}
		e.group, e.topic = r.Group, r.Topic
	}
	dst = append(dst, e.key[:len(e.key)-partitionSize]...)
	return binary.BigEndian.AppendUint32(dst, uint32(r.Partition)), nil
}

func (e *offsetEncoder) appendValue(dst []byte, o *Offset, version int16) ([]byte, error) {
	if len(e.value) == 0 || version != e.version || !e.last.differsOnlyInOffset(o) {
		v := groupmeta.OffsetCommitValue{
			LeaderEpoch:     o.LeaderEpoch,
			Metadata:        o.Metadata,
			CommitTimestamp: recordbin.Millis(o.Committed),
			ExpireTimestamp: recordbin.Millis(o.Expires),
			TopicID:         o.TopicID,
		}
		value, err := v.AppendTo(e.value[:0], version)
		e.value = value
		if err != nil {
			e.value = nil
			return dst, err
		}
		e.last, e.version = *o, version
	}
	at := len(dst) + offsetPosition
	dst = append(dst, e.value...)
	binary.BigEndian.PutUint64(dst[at:], uint64(o.Offset))
	return dst, nil
}

func (o *Offset) differsOnlyInOffset(other *Offset) bool {
	return o.LeaderEpoch == other.LeaderEpoch && o.Metadata == other.Metadata && o.TopicID == other.TopicID &&
		o.Committed.Equal(other.Committed) && o.Expires.Equal(other.Expires)
}
