package marker

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/txn"
)

func (j *job) commitsOffsetsAtBroker(p *target) bool {
	return j.Commit && p.topic == txn.BrokerOffsetsTopic
}

// mustWait reports whether the marker for partition p must wait for other markers of its transaction. If the marker commits
// offsets at the broker, it must be written after the markers of the output partitions, which hold the transaction's records.
//
// A deleted output partition cannot get its marker. The node stores such a marker, to write it if the partition reappears. From
// then on mustWait ignores the deleted partition, and missingOutputs decides whether p still waits. REQUIRES mu.
func (j *job) mustWait(p *target) bool {
	return j.commitsOffsetsAtBroker(p) && slices.ContainsFunc(j.targets, func(other target) bool {
		isStored := other.state == deleted && other.reported && !j.reporting
		return other.topic != txn.OffsetsTopic && other.topic != txn.BrokerOffsetsTopic && other.state != written && !isStored
	})
}

// missingOutputs returns the deleted partitions that hold up the marker for partition p. They belong to p's transaction, and must
// get their markers first, but the brokers no longer list them. The result is nil unless p's marker commits offsets at the
// broker.
func (s *Sender) missingOutputs(j *job, p *target) []string {
	if !j.commitsOffsetsAtBroker(p) || s.o.MissingOutputs == nil {
		return nil
	}
	return s.o.MissingOutputs(j.Attempt)
}
