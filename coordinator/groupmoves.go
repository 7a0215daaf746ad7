package coordinator

import (
	"context"
	"errors"

	"github.com/kcoord/kcoord/coordinator/internal/movereport"
)

// MoveReport is the plan, the progress or the result of one move between kcoord and the broker.
type (
	MoveReport = movereport.Report
	MoveStatus = movereport.Status
)

// The values of MoveStatus.
const (
	MovePlanned   = movereport.Planned
	MoveRunning   = movereport.Running
	MoveDone      = movereport.Moved
	MoveUnchanged = movereport.Unchanged
	MoveRefused   = movereport.Refused
)

// TakeGroups moves groups from the broker to kcoord. A dry run only checks them. Calls of report do not overlap, and
// each group gets a last one unless TakeGroups fails. If ctx ends, no further move begins, and the logged ones go on.
func (n *Node) TakeGroups(ctx context.Context, groups []string, dryRun bool, report func(MoveReport)) error {
	return errors.ErrUnsupported
}

// GiveBackGroups moves groups from kcoord to the broker. Otherwise it is like TakeGroups.
func (n *Node) GiveBackGroups(ctx context.Context, groups []string, dryRun bool, report func(MoveReport)) error {
	return errors.ErrUnsupported
}

// GiveBackSoon starts to give a group back, because a transaction of the broker commits to it. It does not wait, and
// does nothing if the move has already begun. A refusal is logged.
func (n *Node) GiveBackSoon(group string) {}

// GiveBackEmpty gives a group back unless it has members, so that it can become a streams group. It waits for the
// result. The result isAtBroker is false if the group has members.
func (n *Node) GiveBackEmpty(ctx context.Context, group string) (isAtBroker bool, err error) {
	return false, errors.ErrUnsupported
}
