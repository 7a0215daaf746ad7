package metadataversion

import "github.com/kcoord/kcoord/groupmeta"

// RecordVersions holds the version in which each record is written. It is small, because every codec keeps a copy.
type RecordVersions struct {
	Offset         int16 // OffsetCommitValue without expireTimestamp
	OffsetExpiring int16 // OffsetCommitValue with expireTimestamp: version 1, which lacks the fields of later versions
	Group          int16 // GroupMetadataValue
	Transaction    int16 // TransactionLogValue, or None
	ConsumerGroup  int16 // the ConsumerGroup* values, or None
	ShareGroup     int16
	StreamsGroup   int16
	Fields         Fields // fields that may be written
}

// expiring is the only version of OffsetCommitValue that has an expireTimestamp.
const expiring = 1

// Writes returns the record versions that a coordinator writes at a finalized version with these feature levels.
//
// The version of TransactionLogValue depends on transaction.version, as in Kafka's transactionLogValueVersion: 0 at
// level 0, else 1.
func Writes(v Version, l Levels) RecordVersions {
	if !v.Known() {
		v = Latest
	}
	s := &states[v]
	w := RecordVersions{
		Offset: s.writes[OffsetCommit], OffsetExpiring: expiring, Group: s.writes[GroupMetadata],
		Transaction: None, ConsumerGroup: None, ShareGroup: None, StreamsGroup: None,
		Fields: s.fields | ExpireTimestamp,
	}
	if s.writes[TransactionLog] != None {
		w.Transaction = min(l[TransactionVersion], 1)
	}
	if l[GroupVersion] > 0 {
		w.ConsumerGroup = 0
	}
	if l[ShareVersion] > 0 {
		w.ShareGroup = 0
	}
	if l[StreamsVersion] > 0 {
		w.StreamsGroup = 0
	}
	if w.Transaction < 1 {
		w.Fields &^= PreviousProducerID | NextProducerID | NextProducerEpoch | ClientTransactionVersion
	}
	return w
}

// OffsetCommit returns the version for a committed offset.
func (w RecordVersions) OffsetCommit(expires bool) int16 {
	if expires {
		return w.OffsetExpiring
	}
	return w.Offset
}

// Has reports whether all fields in f may be written.
func (w RecordVersions) Has(f Fields) bool { return w.Fields&f == f }

// Of returns the version for a record type, or None if the type may not be written. For offsets it assumes that there
// is no expireTimestamp.
func (w RecordVersions) Of(t groupmeta.Type) int16 {
	switch t {
	case groupmeta.TypeLegacyOffsetCommit:
		return 0
	case groupmeta.TypeOffsetCommit:
		return w.Offset
	case groupmeta.TypeGroupMetadata:
		return w.Group
	}
	switch familyOf(t) {
	case ConsumerGroups:
		return w.ConsumerGroup
	case ShareGroups:
		return w.ShareGroup
	case StreamsGroups:
		return w.StreamsGroup
	}
	return None
}

// familyOf returns the Record (family of record types) to which a type in the group log belongs. For a type that kcoord does not
// know, it returns the constant named records, which is not a valid family.
func familyOf(t groupmeta.Type) Record {
	switch {
	case t == groupmeta.TypeLegacyOffsetCommit || t == groupmeta.TypeOffsetCommit:
		return OffsetCommit
	case t == groupmeta.TypeGroupMetadata:
		return GroupMetadata
	case t >= groupmeta.TypeConsumerGroupMetadata && t <= groupmeta.TypeConsumerGroupCurrentMemberAssignment,
		t == groupmeta.TypeConsumerGroupRegularExpression:
		return ConsumerGroups
	case t >= groupmeta.TypeShareGroupMemberMetadata && t <= groupmeta.TypeShareGroupStatePartitionMetadata:
		return ShareGroups
	case t >= groupmeta.TypeStreamsGroupMetadata && t <= groupmeta.TypeStreamsGroupTopology && t.KeyName() != "":
		return StreamsGroups
	}
	return records
}
