package marker

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/txn"
)

func (j *job) commitsOffsetsAtBroker(p *target) bool {
	return j.Commit && p.topic == txn.BrokerOffsetsTopic
}

// mustWait reports whether marker p must wait for the other markers of its transaction. A marker that commits offsets at the
// broker must come after the markers for the transaction's output records.
//
// A deleted output partition cannot get its marker, so the node stores that marker in case the partition returns. Once the marker
// is stored, mustWait ignores the partition, and missingOutputs decides whether p waits for it. REQUIRES mu.
func (j *job) mustWait(p *target) bool {
	return j.commitsOffsetsAtBroker(p) && slices.ContainsFunc(j.targets, func(other target) bool {
		isStored := other.state == deleted && other.reported && !j.reporting
		return other.topic != txn.OffsetsTopic && other.topic != txn.BrokerOffsetsTopic && other.state != written && !isStored
	})
}

// missingOutputs returns the transaction's partitions that the brokers no longer list, and that must get their markers before
// marker p is written. Only a marker that commits offsets at the broker waits for them.
func (s *Sender) missingOutputs(j *job, p *target) []string {
	if !j.commitsOffsetsAtBroker(p) || s.o.MissingOutputs == nil {
		return nil
	}
	return s.o.MissingOutputs(j.Attempt)
}
