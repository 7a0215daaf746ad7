package coordinator

import (
	"context"
	"errors"
)

// TakeTxns moves transactional ids from the broker to kcoord, each between two transactions. Otherwise it is like
// TakeGroups.
func (n *Node) TakeTxns(ctx context.Context, ids []string, dryRun bool, report func(MoveReport)) error {
	return errors.ErrUnsupported
}

// GiveBackTxns moves transactional ids from kcoord to the broker. Otherwise it is like TakeTxns.
func (n *Node) GiveBackTxns(ctx context.Context, ids []string, dryRun bool, report func(MoveReport)) error {
	return errors.ErrUnsupported
}
