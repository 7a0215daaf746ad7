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

// MoveOptions says whether Node.Move moves groups or transactional ids, to which owner, and how.
type MoveOptions struct {
	Kind   entity.Kind
	To     ownership.Owner // Kcoord or Broker
	DryRun bool            // only check the moves
	// Force applies only to takes of groups. kcoord then takes a group even if it might refuse the group's transactional commits
	// afterwards. It also takes a group without members if it cannot read __consumer_offsets.
	Force bool
	// Now applies only to transactional ids. With it, a move does not wait until the producer is due to get a new producer id.
	// The move waits only for the end of an open transaction, and a running producer gets one abortable error.
	Now bool
}

// Move moves groups or transactional ids between kcoord and the broker. It never calls the callback `report` concurrently. Unless
// Move fails, the callback receives a final status for each group or id. If ctx ends, no further move begins, but the moves that
// are already in the log continue.
//
// Unless o.Now is set, a transactional id moves only when its producer is next due to receive a producer id, so that the producer
// gets no error. If that does not happen within a few seconds, Move reports the status MoveWaiting. The move then stays pending
// until the producer is due to receive a producer id, or until a move in the opposite direction cancels it.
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

// GiveBackSoon starts to move a group back to the broker. Call it when a producer commits offsets to the group, and the broker
// owns that producer's transactional id. It does not wait, and does nothing if the move has already begun. If the move is
// refused, it logs that.
func (n *Node) GiveBackSoon(group string) { n.groupMover.GiveBackSoon(group) }

// GiveBackEmpty moves a group back to the broker, so that it can become a streams or share group, and waits for the result. If
// the group has members, it stays at kcoord, and isAtBroker is false. After a streams group has moved, kcoord continues to check
// that its transactional commits name a member.
func (n *Node) GiveBackEmpty(ctx context.Context, group, newType string) (isAtBroker bool, err error) {
	return n.groupMover.GiveBackEmpty(ctx, group, newType)
}
