package mirror

import "context"

// A member of a consumer group keeps its id when it joins at the broker, after the group is given back or kcoord is lost. If it
// got one of its earlier epochs there, the broker would accept its stale commits. So the mirror raises the broker's group epoch
// to kcoord's. No request sets an epoch directly, but each visit adds one. In a visit, a temporary member joins and leaves.
const (
	// maxEpochGap is the largest gap between kcoord's group epoch and the broker's that the mirror closes. Each member of the
	// group adds two to this limit. A larger gap stays open, because a stale commit could do harm only if it were late by that
	// many rebalances.
	maxEpochGap = 1000
	// maxBatchVisits limits how often a batch lets a temporary member join and leave, because that delays the copying of the next
	// offsets. It does not apply to a flush.
	maxBatchVisits = 32
)

// missingEpochs returns the number of epochs that this round should add to the group's epoch at the broker.
func (r *round) missingEpochs() int {
	if r.form == undescribed || r.lacksConsumers || r.purpose != update && r.purpose != flush {
		return 0
	}
	gap := int(r.Epoch) - int(r.epochAtBroker)
	if gap > maxEpochGap+2*r.Members {
		return 0
	}
	return gap + r.Members // a give-back adds an epoch for each member; add these now, so that its flush is quick
}

func (r *round) raiseEpoch(ctx context.Context) error {
	for range r.missingEpochs() {
		if r.purpose != flush && r.broker.visits.Add(1) > maxBatchVisits {
			return nil // the group's next round adds the remaining epochs
		}
		if err := r.visitAsConsumer(ctx); err != nil {
			return err
		}
	}
	return nil
}
