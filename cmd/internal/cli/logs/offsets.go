package logs

import (
	"bytes"
	"encoding/binary"
	"strconv"

	"github.com/kcoord/kcoord/groupmeta"
)

// Most records are offset commits, and the records of one commit differ only in their partition, offset and leader epoch. So the
// types in this file cache all other fields of the previous record, both decoded and as JSON. They call the full codecs only if a
// record does not match the cache.

type offsetKey struct {
	groupmeta.OffsetCommitKey
	head, headJSON []byte // the previous key up to its partition, as bytes and as JSON; empty if unknown
}

// decode reports whether the bytes are a valid key of the type OffsetCommit.
func (k *offsetKey) decode(key []byte) bool {
	if n := len(k.head); n > 0 && len(key) == n+4 && bytes.Equal(key[:n], k.head) {
		k.Partition = int32(binary.BigEndian.Uint32(key[n:]))
		return true
	}
	k.head, k.headJSON = k.head[:0], k.headJSON[:0]
	if t, _ := groupmeta.TypeOfKey(key); t != groupmeta.TypeOffsetCommit || k.Decode(key) != nil {
		return false
	}
	topicAt := 4 + int(binary.BigEndian.Uint16(key[2:]))
	k.head = append(k.head, key[:topicAt+2+int(binary.BigEndian.Uint16(key[topicAt:]))]...)
	return true
}

// AppendJSON appends the same JSON as the codec.
func (k *offsetKey) AppendJSON(dst []byte) []byte {
	if len(k.headJSON) == 0 {
		text := k.OffsetCommitKey.AppendJSON(k.headJSON)
		k.headJSON = text[:bytes.LastIndexByte(text, ':')+1]
	}
	return append(strconv.AppendInt(append(dst, k.headJSON...), int64(k.Partition), 10), '}')
}

// tailAt is the position of the first byte after the version, the offset and the leader epoch, in a value of version 3 or 4.
const tailAt = 2 + 8 + 4

type offsetValue struct {
	groupmeta.OffsetCommitValue
	version        int16
	tail, tailJSON []byte // the previous value after its leader epoch, as bytes and as JSON; empty if unknown
}

// Decode has the same results as the codec.
func (v *offsetValue) Decode(value []byte) (_ int16, err error) {
	if len(value) > tailAt && int16(binary.BigEndian.Uint16(value)) == v.version && bytes.Equal(value[tailAt:], v.tail) {
		v.Offset, v.LeaderEpoch = int64(binary.BigEndian.Uint64(value[2:])), int32(binary.BigEndian.Uint32(value[10:]))
		return v.version, nil
	}
	v.tail, v.tailJSON = v.tail[:0], v.tailJSON[:0]
	if v.version, err = v.OffsetCommitValue.Decode(value); err == nil && v.version >= 3 {
		v.tail = append(v.tail, value[tailAt:]...)
	}
	return v.version, err
}

// AppendJSON appends the same JSON as the codec. The version must be the result of Decode.
func (v *offsetValue) AppendJSON(dst []byte, version int16) []byte {
	if len(v.tailJSON) > 0 {
		dst = strconv.AppendInt(append(dst, `{"offset":`...), v.Offset, 10)
		dst = strconv.AppendInt(append(dst, `,"leaderEpoch":`...), int64(v.LeaderEpoch), 10)
		return append(dst, v.tailJSON...)
	}
	from := len(dst)
	dst = v.OffsetCommitValue.AppendJSON(dst, version)
	if len(v.tail) > 0 {
		v.tailJSON = append(v.tailJSON, dst[from+bytes.Index(dst[from:], []byte(`,"metadata":`)):]...)
	}
	return dst
}
