package coordinator

import (
	"context"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/moves"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/metadataversion"
)

// MoveReport is the plan, the progress or the result of one move between kcoord and the broker.
type (
	MoveReport = moves.Report
	MoveStatus = moves.Status
)

// The values of MoveStatus.
const (
	MovePlanned   = moves.Planned
	MoveRunning   = moves.Running
	MoveDone      = moves.Moved
	MoveUnchanged = moves.Unchanged
	MoveRefused   = moves.Refused
)

func (n *Node) newGroupMover() *moves.Groups {
	return moves.NewGroups(moves.GroupOptions{
		Owners: n.owners, Mirror: n.mirror, Watcher: n.watcher, Log: n.o.Log, Space: n.o.Space, Context: n.ctx, Ask: n.groups.Ask, TopicIDs: n.listedTopic,
		Writes:               func() metadataversion.RecordVersions { return n.Versions.Finalized().Writes() },
		CheckConsumerGroups:  n.Versions.CheckConsumerGroups,
		CheckOffsetsReplicas: n.o.CheckOffsetsReplicas,
	})
}

// TakeGroups moves groups from the broker to kcoord. A dry run only checks them. Calls of report do not overlap, and
// each group gets a last one unless TakeGroups fails. If ctx ends, no further move begins, and the logged ones go on.
func (n *Node) TakeGroups(ctx context.Context, groups []string, dryRun bool, report func(MoveReport)) error {
	return n.takeGroups(ctx, groups, moves.GroupCommand{DryRun: dryRun}, report)
}

// ForceTakeGroups is like TakeGroups, but also takes the groups whose transactional commits kcoord may refuse.
func (n *Node) ForceTakeGroups(ctx context.Context, groups []string, dryRun bool, report func(MoveReport)) error {
	return n.takeGroups(ctx, groups, moves.GroupCommand{DryRun: dryRun, Force: true}, report)
}

func (n *Node) takeGroups(ctx context.Context, groups []string, c moves.GroupCommand, report func(MoveReport)) error {
	if err := room.Check(n.o.Space); err != nil {
		return err
	}
	return n.groupMover.Take(ctx, groups, c, report)
}

// GiveBackGroups moves groups from kcoord to the broker. Otherwise it is like TakeGroups.
func (n *Node) GiveBackGroups(ctx context.Context, groups []string, dryRun bool, report func(MoveReport)) error {
	return n.giveBackGroups(ctx, groups, moves.GroupCommand{DryRun: dryRun}, report)
}

// ForceGiveBackGroups is like GiveBackGroups, but also moves the groups whose applications may have gone past refused offsets.
func (n *Node) ForceGiveBackGroups(ctx context.Context, groups []string, dryRun bool, report func(MoveReport)) error {
	return n.giveBackGroups(ctx, groups, moves.GroupCommand{DryRun: dryRun, Force: true}, report)
}

func (n *Node) giveBackGroups(ctx context.Context, groups []string, c moves.GroupCommand, report func(MoveReport)) error {
	if err := room.CheckReserve(n.o.Space); err != nil {
		return err
	}
	return n.groupMover.GiveBack(ctx, groups, c, report)
}

// GiveBackSoon starts to give a group back, because a transaction of the broker commits to it. It does not wait, and
// does nothing if the move has already begun. A refusal is logged.
func (n *Node) GiveBackSoon(group string) { n.groupMover.GiveBackSoon(group) }

// GiveBackEmpty gives a group back unless it has members, so that it can become a streams or share group. It waits for
// the result. The result isAtBroker is false if the group has members. A streams group is guarded afterwards.
func (n *Node) GiveBackEmpty(ctx context.Context, group, newType string) (isAtBroker bool, err error) {
	return n.groupMover.GiveBackEmpty(ctx, group, newType)
}
