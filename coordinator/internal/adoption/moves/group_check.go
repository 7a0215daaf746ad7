package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/storage"
)

// notYet wraps a reason why kcoord cannot take over a group yet. The reason may go away by itself, so Take tries again.
type notYet struct{ error }

var errNotAtBroker = errors.New("the broker does not have this group")

// check returns the reason why kcoord cannot take over a group, or nil. It runs before the takeover delays any client request. An
// open transaction prevents the takeover only if it began before the given offset of __consumer_offsets. Newer transactions will
// probably end in a moment. The Detail of the returned Report is a remark that the caller adds to the plan for the operator.
func (t *taking) check(ctx context.Context, id string, older storage.Offset) (Report, error) {
	rep := Report{Name: id}
	if t.CheckOffsetsReplicas != nil {
		if err := t.CheckOffsetsReplicas(); err != nil {
			return rep, err
		}
	}
	seen, err := t.inspect(ctx, id)
	if err != nil {
		return rep, err
	}
	described, err := t.describe(ctx, id, cluster.Query{Depth: cluster.ClassicMembers, WithRights: true})
	if err != nil {
		return rep, err
	}
	records, err := t.records(ctx, id, described)
	if err != nil {
		return rep, err
	}
	taken, obstacle := t.checkRecords(records, described, seen.Askers)
	if taken.DescribeGroupsResponseGroup == nil {
		return rep, obstacle
	}
	rep.Type, rep.State, rep.Members, rep.Offsets = taken.Type, taken.State, len(taken.Members), records.Offsets()
	if taken.Type == cluster.StreamsGroup {
		rep.Stays = true
		return rep, t.planGuard(id, taken, seen)
	}
	if _, mayPass := errors.AsType[notYet](obstacle); obstacle != nil && !mayPass {
		return rep, obstacle
	}
	if err := cmp.Or(t.checkCured(id, seen), t.checkRight(ctx, id, described), t.checkTopicRights(ctx, id, topicsOf(records, taken)), t.checkProducers(ctx, t.source.producers(id))); err != nil {
		return rep, err
	}
	for _, open := range records.Transactions() {
		if open.First < older {
			return rep, errPending(open)
		}
	}
	if err := t.checkComplete(ctx, records); err != nil {
		return rep, err
	}
	rep.Detail, err = t.checkTxnCommits(id, taken, seen.TxnCommits)
	if t.source.hidden != nil {
		rep.Detail += "; without " + txn.OffsetsTopic + ", " + fetchRisk
	}
	if err = cmp.Or(obstacle, err); err == nil && t.DryRun {
		rep.Detail += t.optionalRights(ctx, rep, described)
	}
	return rep, err
}

// records returns the broker's records of a group.
//
// A classic group has no records if it is new, or if it never had members and its offsets were deleted. Such a group
// counts as empty, unless the broker serves offsets for it.
func (t *taking) records(ctx context.Context, id string, described cluster.Presence) (*state.Group, error) {
	if t.source.hidden != nil {
		return t.fetchRecords(ctx, id, described)
	}
	if logged := t.source.groups.Group(id); logged != nil {
		return logged, nil
	}
	if described.Type != cluster.ClassicGroup {
		return nil, errNotAtBroker
	}
	empty := emptyGroup(state.NewGroups(), id, described)
	return empty, t.checkComplete(ctx, empty)
}

// emptyGroup adds a classic group without members to groups.
func emptyGroup(groups *state.Groups, id string, described cluster.Presence) *state.Group {
	return groups.Apply(0, &state.Record{Kind: state.KindGroup, Group: id, Classic: &state.Classic{ProtocolType: described.ProtocolType}})
}

// checkRecords returns the group as kcoord would store it, and an error if something prevents kcoord from storing it.
func (m *Groups) checkRecords(records *state.Group, described cluster.Presence, askers map[string]time.Time) (group.Taken, error) {
	taken, err := askGroup[group.Taken](m, group.Take{Group: records.ID(), Records: records, DryRun: true})
	if err != nil || taken.Obstacle != "" {
		return taken, cmp.Or(err, errors.New(taken.Obstacle))
	}
	// A classic group's rebalance shows only in the broker's memory, and not in its log. If a consumer group has just become a
	// classic one, the log can still show the consumer group during the first rebalance.
	isClassic := taken.Consumer == nil || described.Type == cluster.ClassicGroup
	if isClassic {
		taken.State = "Dead"
		if described.Type == cluster.ClassicGroup {
			taken.State = described.State
		}
	}
	if taken.State != "Stable" && taken.State != "Empty" {
		return taken, notYet{fmt.Errorf("its state is %s: wait until it is Stable or Empty", taken.State)}
	}
	if isClassic && !sameMembers(described, taken) {
		return taken, notYet{errors.New("its members are changing: try again")}
	}
	if err := m.checkVersion(records.Classic()); err != nil {
		return taken, err
	}
	for i, mb := range taken.Members {
		isAbsent := taken.Consumer != nil && taken.Consumer.Members[i].MemberEpoch < 0 // a static member that has left temporarily, and so sends no requests
		if !isAbsent && time.Since(askers[mb.MemberID]) > patience {
			return taken, notYet{fmt.Errorf("member %q at %q sends no requests through kcoord: point it at kcoord, or stop it", mb.MemberID, mb.ClientHost)}
		}
	}
	return taken, nil
}

func sameMembers(described cluster.Presence, taken group.Taken) bool {
	var logged []string
	for _, mb := range taken.Members {
		logged = append(logged, mb.MemberID)
	}
	shown := described.MemberIDs()
	slices.Sort(logged)
	slices.Sort(shown)
	return slices.Equal(logged, shown)
}

// checkVersion fails if kcoord's record format would lose the instance ids of a classic group's static members. The finalized
// metadata.version decides that format. The argument written is the group's record at the broker, or nil.
func (m *Groups) checkVersion(written *state.Classic) error {
	if written == nil {
		return nil
	}
	codec, stored := state.Codec{Versions: m.Writes()}, state.Record{Kind: state.KindGroup, Classic: written}
	codec.RemoveUnsupported(&stored)
	for i, mb := range written.Members {
		if mb.InstanceID != nil && stored.Classic.Members[i].InstanceID == nil {
			return errors.New("kcoord's finalized metadata.version cannot store its static members: run kcoord upgrade")
		}
	}
	return nil
}

// checkProducers fails if the broker coordinates the transactional id of one of the producers. That producer's transactions could
// not commit offsets to a group that kcoord owns.
func (m *Groups) checkProducers(ctx context.Context, producers []int64) error {
	if len(producers) > 0 {
		if err := m.probes.Acquire(ctx, 1); err != nil {
			return err
		}
		defer m.probes.Release(1)
	}
	ids, err := m.transactionalIDs(ctx, producers)
	if err != nil {
		return err
	}
	for _, id := range ids {
		answer, err := m.Owners.Owner(ctx, ownership.Question{Name: entity.Name{Kind: entity.Txn, ID: id}, NoWait: true})
		if err != nil || answer.Owner != ownership.Kcoord {
			return cmp.Or(err, fmt.Errorf("the broker's transactional id %q commits to it: move it first, with %s, and add --now if its producer has stopped", id, shell.Command("kcoord txns take %s", shell.Pattern(id))))
		}
	}
	return nil
}
