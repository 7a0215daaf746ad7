package marker

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/txn"
)

func (j *job) commitsOffsetsAtBroker(p *target) bool {
	return j.Commit && p.topic == txn.BrokerOffsetsTopic
}

// mustWait reports whether marker p must wait, because it would commit offsets at the broker before the transaction's records
// have their markers. A deleted partition also delays p until the node has stored that partition's marker. From then on,
// missingOutputs decides. REQUIRES mu.
func (j *job) mustWait(p *target) bool {
	return j.commitsOffsetsAtBroker(p) && slices.ContainsFunc(j.targets, func(other target) bool {
		isStored := other.state == deleted && other.reported && !j.reporting
		return other.topic != txn.OffsetsTopic && other.topic != txn.BrokerOffsetsTopic && other.state != written && !isStored
	})
}

// missingOutputs returns the missing partitions for which a marker must wait.
func (s *Sender) missingOutputs(j *job, p *target) []string {
	if !j.commitsOffsetsAtBroker(p) || s.o.MissingOutputs == nil {
		return nil
	}
	return s.o.MissingOutputs(j.Attempt)
}
