package metadataversion

import (
	"bytes"
	"errors"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
)

// Action says what a downgrade does to a record.
type Action uint8

// Actions.
const (
	Keep    Action = iota // leave the record as it is
	Replace               // store Result.Value instead
	Delete                // delete the record
)

// String returns the action as a word.
func (a Action) String() string { return [...]string{"keep", "replace", "delete"}[a] }

// Result is the outcome for one record.
type Result struct {
	Action Action
	// Value is the new value if Action is Replace. It shares the memory of Rewrite's argument dst if that had enough
	// capacity.
	Value []byte
	// Lost holds what the record loses.
	Lost Fields
	// Ignored holds the fields that stay in the record although the target ignores them. The target drops them with its
	// next write.
	Ignored Fields
	// Problem explains why the record is Damaged or cannot be written for the target.
	Problem error
}

// Rewriter converts stored records to what a target can read. It has no mutable state and is safe for concurrent use.
type Rewriter struct {
	reader Reader
	target Target
}

// NewRewriter returns the rewriter for a target.
func NewRewriter(to Target) *Rewriter {
	return &Rewriter{reader: ReaderOf(to.Release), target: to}
}

// Reads reports whether the target can use a record without a rewrite. That is so if the target's release can read the record,
// and the feature that the record's type belongs to is on.
func (rw *Rewriter) Reads(log Log, key, value []byte) bool {
	if log == GroupLog {
		if t, err := groupmeta.TypeOfKey(key); err == nil && rw.reader.Knows(t) && !rw.knows(t) {
			return false
		}
	}
	return rw.reader.Read(log, key, value) == Read
}

// knows is like Reader.Knows, but also returns false for a record type whose feature is off after the downgrade. The downgrade
// must delete such records. Otherwise Kafka would keep them, and would bring back groups with outdated members when the feature
// is turned on again.
func (rw *Rewriter) knows(t groupmeta.Type) bool {
	if !rw.reader.Knows(t) {
		return false
	}
	switch familyOf(t) {
	case ConsumerGroups:
		return rw.target.Levels[GroupVersion] > 0
	case ShareGroups:
		return rw.target.Levels[ShareVersion] > 0
	case StreamsGroups:
		return rw.target.Levels[StreamsVersion] > 0
	}
	return true
}

// Rewrite decides what happens to a record. It appends the new value, if there is one, to dst. A nil value is a
// tombstone.
//
// If the action is Delete, a tombstone may not be enough: if the target fails on unknown record types, it fails on
// their tombstones, too. The key must then disappear from the log (see [Rewriter.ReadsTombstone]).
func (rw *Rewriter) Rewrite(dst []byte, log Log, key, value []byte) Result {
	if log == TransactionsLog {
		return rw.transaction(dst, key, value)
	}
	t, err := groupmeta.TypeOfKey(key)
	switch {
	case err != nil:
		return remove(Damaged, value, err)
	case t.KeyName() == "" && rw.reader.unknownType[GroupLog] == Skipped:
		return Result{} // kcoord and the target both skip such a record and keep it in the log
	case !rw.knows(t):
		return remove(WholeRecord, value, nil)
	}
	if err := checkKey(t, key); err != nil {
		return remove(Damaged, value, err)
	}
	switch {
	case value == nil:
		return Result{}
	case familyOf(t) == OffsetCommit:
		return rw.offset(dst, t, value)
	case t == groupmeta.TypeGroupMetadata:
		return rw.group(dst, value)
	}
	v, version, err := groupmeta.DecodeValue(t, value)
	if err != nil {
		return remove(Damaged, value, err)
	}
	r := reencode(dst, value, v, version, 0, true, 0)
	r.Ignored = newerTags(v) &^ rw.reader.fields
	return r
}

// ReadsTombstone reports whether a tombstone with this key can stay in the log until compaction without harming the
// target.
func (rw *Rewriter) ReadsTombstone(log Log, key []byte) bool {
	o := rw.reader.Read(log, key, nil)
	return o == Read || o == Skipped
}

// checkKey decodes a key completely. Most keys belong to offsets; these are decoded without allocating.
func checkKey(t groupmeta.Type, key []byte) error {
	if t == groupmeta.TypeOffsetCommit {
		var k groupmeta.OffsetCommitKey
		return k.Decode(key)
	}
	_, err := groupmeta.DecodeKey(key)
	return err
}

func (rw *Rewriter) offset(dst []byte, t groupmeta.Type, value []byte) Result {
	v := new(groupmeta.OffsetCommitValue)
	version, err := v.Decode(value)
	if err != nil {
		return remove(Damaged, value, err)
	}
	highest := rw.reader.highest[OffsetCommit]
	if t == groupmeta.TypeLegacyOffsetCommit && rw.reader.frozen {
		highest = 0
	}
	to := recordbin.Nearest(version, highest)
	var lost Fields
	if to < 4 && v.TopicID != (groupmeta.UUID{}) {
		lost |= TopicID
	}
	if to < 4 && v.UnknownTags != "" {
		lost, v.UnknownTags = lost|UnknownTags, ""
	}
	if to < 3 && v.LeaderEpoch != -1 {
		lost |= LeaderEpoch
	}
	if to != expiring && v.ExpireTimestamp != -1 {
		lost |= ExpireTimestamp
	}
	r := reencode(dst, value, v, version, to, to >= 4, lost)
	if r.Action != Delete && to >= 4 && v.TopicID != (groupmeta.UUID{}) {
		r.Ignored = TopicID &^ rw.reader.fields
	}
	return r
}

func (rw *Rewriter) group(dst, value []byte) Result {
	v := groupmeta.NewGroupMetadataValue()
	version, err := v.Decode(value)
	if err != nil {
		return remove(Damaged, value, err)
	}
	to := recordbin.Nearest(version, rw.reader.highest[GroupMetadata])
	var lost Fields
	if to < 4 && v.UnknownTags != "" {
		lost, v.UnknownTags = lost|UnknownTags, ""
	}
	if to < 2 && v.CurrentStateTimestamp != -1 {
		lost |= StateTimestamp
	}
	for i := range v.Members {
		m := &v.Members[i]
		if to < 4 && m.UnknownTags != "" {
			lost, m.UnknownTags = lost|UnknownTags, ""
		}
		if to < 3 && m.GroupInstanceID.Valid {
			lost |= InstanceID
		}
		if to < 1 && m.RebalanceTimeout != -1 && m.RebalanceTimeout != m.SessionTimeout { // version 0 implies that both timeouts are equal
			lost |= RebalanceTimeout
		}
	}
	return reencode(dst, value, v, version, to, to >= 4, lost)
}

// newerTags returns the tagged fields that are set in a value. It considers only the fields that some 4.x releases do not know.
func newerTags(v groupmeta.Value) Fields {
	var f Fields
	switch v := v.(type) {
	case *groupmeta.ConsumerGroupMetadataValue:
		f = fieldIf(v.MetadataHash != 0, MetadataHash)
	case *groupmeta.ConsumerGroupTargetAssignmentMetadataValue:
		f = fieldIf(v.AssignmentTimestamp != 0, AssignmentTimestamp)
	case *groupmeta.ShareGroupTargetAssignmentMetadataValue:
		f = fieldIf(v.AssignmentTimestamp != 0, AssignmentTimestamp)
	case *groupmeta.StreamsGroupTargetAssignmentMetadataValue:
		f = fieldIf(v.AssignmentTimestamp != 0, AssignmentTimestamp)
	case *groupmeta.ConsumerGroupCurrentMemberAssignmentValue:
		for _, all := range [][]groupmeta.AssignedTopicPartitions{v.AssignedPartitions, v.PartitionsPendingRevocation} {
			for i := range all {
				f |= fieldIf(len(all[i].AssignmentEpochs) > 0, AssignmentEpochs)
			}
		}
	case *groupmeta.StreamsGroupMetadataValue:
		f = fieldIf(v.StoredDescriptionTopologyEpoch != -1 || v.FailedDescriptionTopologyEpoch != -1, DescriptionEpochs)
	}
	return f
}

func fieldIf(set bool, f Fields) Fields {
	if set {
		return f
	}
	return 0
}

// encoder is a decoded value of either log.
type encoder interface {
	AppendTo(dst []byte, version int16) ([]byte, error)
}

// reencode encodes v in the version that the target writes (the argument to). It returns Keep if the bytes would not change.
//
// Flexible values are encoded even if the version stays the same, because the stored bytes may differ from what Kafka writes. For
// example, a tagged field may be stored with a wrong size. Releases that know the field ignore the size, but other releases need
// the size to find the field's end.
func reencode(dst, stored []byte, v encoder, from, to int16, flexible bool, lost Fields) Result {
	if from == to && !flexible && lost == 0 {
		return Result{}
	}
	b, err := v.AppendTo(dst, to)
	if err != nil { // a string is too long for the older layout
		return Result{Action: Delete, Lost: WholeRecord, Problem: err}
	}
	if b = b[len(dst):]; from == to && bytes.Equal(b, stored) {
		return Result{}
	}
	return Result{Action: Replace, Value: b, Lost: lost}
}

// remove returns the result for a record that is deleted. Deleting a tombstone loses nothing.
func remove(what Fields, value []byte, problem error) Result {
	if value == nil {
		what = 0
	}
	return Result{Action: Delete, Lost: what, Problem: problem}
}

// errNoTransactions explains why releases before 0.11.0 lose every transactional id.
var errNoTransactions = errors.New("releases before 0.11.0 have no transaction log")
