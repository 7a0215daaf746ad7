package moves

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
)

// errNoOffsetsTopic occurs in a new cluster, in some managed services, and with the embedded broker of `kcoord dev`.
var errNoOffsetsTopic = errors.New("the broker lists no topic __consumer_offsets")

// hidesLog reports whether an error means that kcoord will not be able to read __consumer_offsets, even if it tries again.
func hidesLog(err error) bool {
	return errors.Is(err, errNoOffsetsTopic) || errors.Is(err, topiclog.ErrDenied)
}

// fetchRisk is the risk of a take without the log.
const fetchRisk = "kcoord may overlook transactional commits without a member, and topics that something other than an ACL hides"

// describe is like lookUp. If the log is hidden, it fails for a group that fetchRecords cannot copy. It then also describes an empty
// consumer group as a classic group, because members of both protocols can join an empty classic group.
func (t *taking) describe(ctx context.Context, id string, q cluster.Query) (cluster.Presence, error) {
	if t.source.hidden == nil {
		return t.lookUp(ctx, id, q)
	}
	q.Depth = cluster.AllMembers
	p, err := t.lookUp(ctx, id, q)
	switch {
	case err != nil:
		return p, err
	case !p.Exists():
		return p, errNotAtBroker
	case p.Type != cluster.ClassicGroup && p.Type != cluster.ConsumerGroup:
		return p, t.source.hidden
	case p.State != "Empty":
		return p, fmt.Errorf("%w; or stop the group's consumers, and add --force", t.source.hidden)
	case !t.Force:
		return p, fmt.Errorf("%w; or add --force, and accept that %s", t.source.hidden, fetchRisk)
	case p.Type == cluster.ConsumerGroup:
		p.Type, p.ProtocolType = cluster.ClassicGroup, "consumer"
	}
	return p, nil
}

// fetchRecords asks the broker's coordinator for the offsets of a group without members, and returns them as records. Their commit
// times are unknown, so their retention begins again.
func (t *taking) fetchRecords(ctx context.Context, id string, described cluster.Presence) (*state.Group, error) {
	var offsets []cluster.Offset
	err := cluster.CheckNoHiddenTopics(ctx, t.coordinatorOf(id), id, t.topicACLs)
	if err == nil {
		err = cluster.CheckNonePending(ctx, t.coordinatorOf(id), id) // before the fetch, so that no transaction can commit an offset after it
	}
	if err == nil {
		offsets, err = cluster.FetchGroup(ctx, t.coordinatorOf(id), id, cluster.RequireStable)
	}
	switch {
	case errors.Is(err, cluster.ErrHiddenOffsets):
		return nil, err
	case errors.Is(err, kerr.UnstableOffsetCommit):
		return nil, notYet{errors.New("a producer has pending offsets in it: wait until its transaction ends")}
	case err != nil:
		return nil, explainGroup(err)
	}
	groups, now := state.NewGroups(), time.Now()
	records := emptyGroup(groups, id, described)
	for _, o := range offsets {
		groups.Apply(0, &state.Record{
			Kind: state.KindOffset, Group: id, Topic: o.Topic, Partition: o.Partition,
			Offset: state.Offset{Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata, Committed: now},
		})
	}
	return records, nil
}
