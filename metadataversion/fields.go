package metadataversion

import "math/bits"

// Fields is a set of record fields. Some members stand for more than one field, for example WholeRecord. The set is a
// number, so that checking a record does not allocate.
type Fields uint32

// The record fields that differ between versions. UnknownTags, WholeRecord and Damaged are not single fields: they stand for
// other data that a downgrade can lose.
const (
	LeaderEpoch Fields = 1 << iota
	ExpireTimestamp
	TopicID
	StateTimestamp
	InstanceID
	RebalanceTimeout
	PreviousProducerID
	NextProducerID
	NextProducerEpoch
	ClientTransactionVersion
	MetadataHash
	AssignmentTimestamp
	AssignmentEpochs
	DescriptionEpochs
	UnknownTags // tagged fields that kcoord does not know
	WholeRecord // the target does not know the record's type
	Damaged     // no reader can decode the record, so the downgrade deletes it

	allFields Fields = 1<<iota - 1
)

var fieldNames = [...]string{
	"leaderEpoch", "expireTimestamp", "topicId", "currentStateTimestamp", "groupInstanceId", "rebalanceTimeout",
	"previousProducerId", "nextProducerId", "nextProducerEpoch", "clientTransactionVersion", "metadataHash",
	"assignmentTimestamp", "assignmentEpochs", "descriptionTopologyEpochs", "unknown tagged fields", "whole record", "damaged record",
}

// Names returns the name of each member of the set. A member that is a record field has the same name as in Kafka.
func (f Fields) Names() []string {
	var names []string
	for one := range f.each {
		names = append(names, one.name())
	}
	return names
}

func (f Fields) name() string { return fieldNames[bits.TrailingZeros32(uint32(f))] }

// each iterates over the members.
func (f Fields) each(yield func(Fields) bool) {
	for f &= allFields; f != 0; f &= f - 1 {
		if !yield(f & -f) {
			return
		}
	}
}
