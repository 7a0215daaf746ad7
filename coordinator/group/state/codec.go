package state

import (
	"errors"
	"fmt"
	"time"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

// Codec encodes and decodes records. Each shard has its own.
type Codec struct {
	// Versions selects the versions in which records are written. If it is zero, they are written in the latest
	// versions. It must not change during a step of the shard.
	Versions metadataversion.RecordVersions
	// Unreadable is called for each record that cannot be decoded. It must not block. It may keep the key.
	Unreadable func(group string, key []byte, problem error)

	offsets offsetEncoder
}

// Index returns the group and the storage class of a key. If the key names no readable group, the class is Orphan. Record types
// that can occur many times in a group get the class Body, so they are not read when the shard opens.
func Index(_ storage.ShardID, key []byte) (entity []byte, class storage.Class) {
	group, t, err := groupmeta.GroupOfKey(key)
	if err != nil {
		return nil, storage.Orphan
	}
	switch t {
	case groupmeta.TypeOffsetCommit, groupmeta.TypeLegacyOffsetCommit,
		groupmeta.TypeConsumerGroupMemberMetadata, groupmeta.TypeConsumerGroupTargetAssignmentMember,
		groupmeta.TypeConsumerGroupCurrentMemberAssignment, groupmeta.TypeConsumerGroupRegularExpression:
		return group, storage.Body
	}
	return group, storage.Header
}

// Append appends a record's key and value. It panics if the record cannot be encoded. This never happens, because
// requests with values that are too long have been refused before.
func (c *Codec) Append(key, value []byte, r *Record) (k, v []byte, tombstone bool) {
	var err error
	switch {
	case r.Kind == KindOffset && r.Key == nil:
		key, err = c.offsets.appendKey(key, r)
		if err == nil && !r.Tombstone {
			value, err = c.offsets.appendValue(value, &r.Offset, c.writes().OffsetCommit(!r.Offset.Expires.IsZero()))
		}
	case r.Kind == KindGroup && r.Key == nil:
		k := groupmeta.GroupMetadataKey{Group: r.Group}
		key, err = k.AppendTo(key)
		if err == nil && !r.Tombstone {
			value, err = r.Classic.value().AppendTo(value, c.writes().Group)
		}
	case r.Kind == KindMarker:
		key, value = storage.AppendControl(key, value, r.Txn.Kind, r.CoordinatorEpoch)
	default: // the record contains its stored bytes
		key, value = append(key, r.Key...), append(value, r.Value...)
	}
	if err != nil {
		panic(fmt.Sprintf("group %q: a record that cannot be written: %v", r.Group, err))
	}
	return key, value, r.Tombstone
}

func (c *Classic) value() *groupmeta.GroupMetadataValue {
	v := &groupmeta.GroupMetadataValue{
		ProtocolType:          c.ProtocolType,
		Generation:            c.Generation,
		Protocol:              recordbin.FromPtr(c.Protocol),
		Leader:                recordbin.FromPtr(c.Leader),
		CurrentStateTimestamp: recordbin.Millis(c.Since),
		Members:               make([]groupmeta.MemberMetadata, len(c.Members)),
	}
	for i, m := range c.Members {
		v.Members[i] = groupmeta.MemberMetadata{
			MemberID:         m.ID,
			GroupInstanceID:  recordbin.FromPtr(m.InstanceID),
			ClientID:         m.ClientID,
			ClientHost:       m.ClientHost,
			RebalanceTimeout: int32(m.RebalanceTimeout.Milliseconds()),
			SessionTimeout:   int32(m.SessionTimeout.Milliseconds()),
			Subscription:     m.Subscription,
			Assignment:       m.Assignment,
		}
	}
	return v
}

// Txn returns the transaction of a record.
func (c *Codec) Txn(r *Record) storage.Txn { return r.Txn }

// Decode decodes a record and does not keep its bytes. A damaged record gets the kind KindUnreadable, which puts its
// group into quarantine. In a transaction, all records except offsets and tombstones count as damaged, because no known
// version writes them there.
func (c *Codec) Decode(rec storage.Record) Record {
	if rec.Txn.Kind.Control() {
		return Record{Kind: KindMarker, Txn: rec.Txn, CoordinatorEpoch: storage.CoordinatorEpoch(rec.Value)}
	}
	r := c.decode(rec.Key, rec.Value, rec.Txn.Kind)
	r.Txn = rec.Txn
	if r.Kind == KindOther {
		r.Offset.Committed = rec.Time
	}
	return r
}

func (c *Codec) decode(key, value []byte, kind storage.TxnKind) Record {
	group, t, err := groupmeta.GroupOfKey(key)
	if err != nil { // the key names no group
		return Record{Kind: KindOrphan, Key: clone(key), Value: clone(value), Tombstone: value == nil}
	}
	r := Record{Group: string(group), Tombstone: value == nil}
	switch t {
	case groupmeta.TypeOffsetCommit, groupmeta.TypeLegacyOffsetCommit:
		r.Kind, r.LegacyKey = KindOffset, t == groupmeta.TypeLegacyOffsetCommit
		err = r.decodeOffset(key, value)
	case groupmeta.TypeGroupMetadata:
		r.Kind = KindGroup
		if value != nil {
			r.Classic, err = decodeClassic(value)
		}
	default:
		r.Kind, r.Key, r.Value = KindOther, clone(key), clone(value)
		if _, err = groupmeta.DecodeKey(key); err == nil {
			_, _, err = groupmeta.DecodeValue(t, value)
		}
	}
	if err == nil && kind == storage.Pending && r.Kind != KindOffset && value != nil {
		err = fmt.Errorf("state: a record of type %d in a transaction (written by a later version?)", t)
	}
	if err == nil {
		return r
	}
	if errors.Is(err, groupmeta.ErrUnknownVersion) {
		err = fmt.Errorf("%w (written by a later version?)", err)
	}
	if c.Unreadable != nil {
		c.Unreadable(r.Group, clone(key), err)
	}
	return Record{Kind: KindUnreadable, Group: r.Group, Tombstone: r.Tombstone, Key: clone(key), Value: clone(value), Problem: err}
}

// Exactly returns a record that is written with exactly these bytes. A nil value makes it a tombstone.
func Exactly(key, value []byte) Record {
	var codec Codec // without the function Unreadable, so it reports nothing
	r := codec.Decode(storage.Record{Key: key, Value: value})
	r.Key, r.Value = key, value
	return r
}

func (r *Record) decodeOffset(key, value []byte) error {
	if r.LegacyKey {
		var k groupmeta.LegacyOffsetCommitKey
		if err := k.Decode(key); err != nil {
			return err
		}
		r.Topic, r.Partition = k.Topic, k.Partition
		if value == nil {
			return nil
		}
		var v groupmeta.LegacyOffsetCommitValue
		if _, err := v.Decode(value); err != nil {
			return err
		}
		r.Offset = Offset{Offset: v.Offset, LeaderEpoch: -1, Metadata: v.Metadata, Committed: recordbin.Instant(v.CommitTimestamp)}
		return nil
	}
	var k groupmeta.OffsetCommitKey
	if err := k.Decode(key); err != nil {
		return err
	}
	r.Topic, r.Partition = k.Topic, k.Partition
	if value == nil {
		return nil
	}
	var v groupmeta.OffsetCommitValue
	if _, err := v.Decode(value); err != nil {
		return err
	}
	r.Offset = Offset{
		Offset:      v.Offset,
		LeaderEpoch: v.LeaderEpoch,
		Metadata:    v.Metadata,
		Committed:   recordbin.Instant(v.CommitTimestamp),
		Expires:     recordbin.Instant(v.ExpireTimestamp),
		TopicID:     v.TopicID,
	}
	return nil
}

func decodeClassic(value []byte) (*Classic, error) {
	v := groupmeta.NewGroupMetadataValue()
	if _, err := v.Decode(value); err != nil {
		return nil, err
	}
	c := &Classic{
		ProtocolType: v.ProtocolType,
		Generation:   v.Generation,
		Protocol:     v.Protocol.Ptr(),
		Leader:       v.Leader.Ptr(),
		Since:        recordbin.Instant(v.CurrentStateTimestamp),
		Members:      make([]Member, len(v.Members)),
	}
	for i, m := range v.Members {
		rebalance := m.RebalanceTimeout
		if rebalance < 0 { // missing in version 0; Kafka then uses the session timeout
			rebalance = m.SessionTimeout
		}
		c.Members[i] = Member{
			ID:               m.MemberID,
			InstanceID:       m.GroupInstanceID.Ptr(),
			ClientID:         m.ClientID,
			ClientHost:       m.ClientHost,
			RebalanceTimeout: time.Duration(rebalance) * time.Millisecond,
			SessionTimeout:   time.Duration(m.SessionTimeout) * time.Millisecond,
			Subscription:     m.Subscription,
			Assignment:       m.Assignment,
		}
	}
	return c, nil
}

func clone(b []byte) []byte {
	if b == nil {
		return nil
	}
	return append(make([]byte, 0, len(b)), b...)
}
