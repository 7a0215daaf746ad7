package coordinator

import (
	"context"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/moves"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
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

// MoveOptions says which kind of names Node.Move moves, where to, and how.
type MoveOptions struct {
	Kind   entity.Kind
	To     ownership.Owner // Kcoord or Broker
	DryRun bool            // only check the moves
	// Force applies only to groups. It also takes those whose transactional commits kcoord may refuse, and gives back
	// those whose applications may have gone past refused offsets.
	Force bool
	// Now applies only to transactional ids. A move then waits only for an open transaction, and a running producer gets
	// one abortable error.
	Now bool
}

// Move moves groups or transactional ids between kcoord and the broker. Calls of report do not overlap, and each name gets
// a last one unless Move fails. If ctx ends, no further move begins, and the logged ones go on.
//
// A transactional id moves with the next response that gives its producer a producer id, so the producer gets no error. If
// that takes more than a few seconds, the status is MoveWaiting. The move then waits until it is made, or until a move to
// the other owner cancels it.
func (n *Node) Move(ctx context.Context, names []string, o MoveOptions, report func(MoveReport)) error {
	if o.Kind == entity.Txn {
		return n.txnOwners.mover.Move(ctx, names, moves.TxnCommand{To: o.To, DryRun: o.DryRun, Now: o.Now}, report)
	}
	checkRoom, move := room.Check, n.groupMover.Take
	if o.To == ownership.Broker {
		checkRoom, move = room.CheckReserve, n.groupMover.GiveBack
	}
	if err := checkRoom(n.o.Space); err != nil {
		return err
	}
	return move(ctx, names, moves.GroupCommand{DryRun: o.DryRun, Force: o.Force}, report)
}

// GiveBackSoon starts to give a group back, because a transaction of the broker commits to it. It does not wait, and
// does nothing if the move has already begun. A refusal is logged.
func (n *Node) GiveBackSoon(group string) { n.groupMover.GiveBackSoon(group) }

// GiveBackEmpty gives a group back unless it has members, so that it can become a streams or share group. It waits for
// the result. The result isAtBroker is false if the group has members. A streams group is guarded afterwards.
func (n *Node) GiveBackEmpty(ctx context.Context, group, newType string) (isAtBroker bool, err error) {
	return n.groupMover.GiveBackEmpty(ctx, group, newType)
}
