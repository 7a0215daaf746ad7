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
	// maxBatchVisits limits how often a temporary member joins and leaves to raise group epochs, for one batch of groups at one
	// broker. These visits delay the copying of the next offsets. The limit does not apply to a flush, the last copy before a
	// group moves back to the broker.
	maxBatchVisits = 32
)

// missingEpochs returns by how much the mirror should now raise the group's epoch at the broker, to keep up with the epoch in
// kcoord.
func (r *round) missingEpochs() int {
	if r.form == undescribed || r.lacksConsumers || r.purpose != update && r.purpose != flush {
		return 0
	}
	gap := int(r.Epoch) - int(r.epochAtBroker)
	if gap > maxEpochGap+2*r.Members {
		return 0
	}
	return gap + r.Members // moving the group back to the broker adds an epoch per member; add these in advance, so that the move is quick
}

func (r *round) raiseEpoch(ctx context.Context) error {
	for range r.missingEpochs() {
		if r.purpose != flush && r.broker.visits.Add(1) > maxBatchVisits {
			return nil // the next attempt to mirror the group adds the remaining epochs
		}
		if err := r.visitAsConsumer(ctx); err != nil {
			return err
		}
	}
	return nil
}
