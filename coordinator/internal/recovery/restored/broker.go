package restored

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// use tells whether clients use a group at the broker.
type use int

const (
	unused use = iota
	inUse
	onlyThere // a streams or share group, which only the broker can serve
)

// groupAtBroker returns the sorted offsets that the broker has for a group. It returns no offsets if clients use the group at the
// broker. The exception is a group whose clients were already known to bypass kcoord: its offsets are returned even while they
// are active.
func (c *Comparer) groupAtBroker(ctx context.Context, name entity.Name, own ownGroup) (there []cluster.Offset, _ use, err error) {
	broker, err := c.coordinatorOf(ctx, name, c.mayBeMirrored(ctx, own))
	if broker == nil {
		return nil, unused, err
	}
	// Ask for the members first. If one leaves between the two requests, the offsets then include its last commit.
	p, err := cluster.PresenceOf(ctx, broker, name.ID, cluster.Query{Depth: cluster.ConsumerMembers})
	if err != nil {
		return nil, unused, err
	}
	stability := cluster.RequireStable
	switch {
	case mirror.WasBypassed(own.Record):
		stability = cluster.IgnorePending
	case p.Type == cluster.OtherGroup:
		return nil, onlyThere, nil
	case p.HasClients():
		return nil, inUse, nil
	}
	there, err = offsetsAtBroker(ctx, broker, name.ID, own.offsets, stability)
	if errors.Is(err, kerr.UnstableOffsetCommit) {
		return nil, inUse, nil
	}
	return there, unused, err
}

// mayBeMirrored reports whether the brokers may have a copy of a group even if they do not list __consumer_offsets. Brokers can
// omit that topic after a restart. The restored log may have no record that the group was copied, because the copy may have been
// made after the backup.
func (c *Comparer) mayBeMirrored(ctx context.Context, own ownGroup) bool {
	if c.Mirror.IsTurnedOff() {
		return false
	}
	if own.Record != nil || len(own.offsets) == 0 {
		return own.Record != nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, live, err := c.Owners.Cluster.Topic(ctx, own.offsets[0].Topic)
	return live == nil || errors.Is(err, kerr.UnknownTopicOrPartition)
}

// offsetsAtBroker returns the offsets from which consumers would continue at the broker. The argument own lists kcoord's offsets.
// offsetsAtBroker fails if the broker omits one of their topics because kcoord's account lacks the right to see it.
func offsetsAtBroker(ctx context.Context, broker kmsg.Requestor, id string, own []cluster.Offset, s cluster.Stability) ([]cluster.Offset, error) {
	there, err := cluster.FetchGroup(ctx, broker, id, s)
	if err != nil {
		return nil, err
	}
	there = slices.DeleteFunc(there, func(o cluster.Offset) bool { return o.Offset < 0 })
	missing := slices.DeleteFunc(slices.Clone(own), func(o cluster.Offset) bool { return offsetIn(there, o) >= 0 })
	return there, cluster.CheckNoneHidden(ctx, broker, id, missing, s)
}
