package coordinator

import (
	"context"
	"errors"

	"github.com/kcoord/kcoord/internal/history"
)

var errNotYet = errors.New("the history cannot be read yet")

// HasHistory reports whether the node records a history.
func (n *Node) HasHistory() bool { return n.groupConfig.Load().History }

// GroupHistory returns the durable events of a group, oldest first.
func (n *Node) GroupHistory(context.Context, string, history.Query) ([]history.Event, error) {
	return nil, errNotYet
}

// DeletedGroups visits the groups that were deleted or have expired, and do not exist now.
func (n *Node) DeletedGroups(context.Context, func(id string, e history.Event)) error {
	return errNotYet
}

// TxnHistory is like GroupHistory, for a transactional id.
func (n *Node) TxnHistory(context.Context, string, history.Query) ([]history.Event, error) {
	return nil, errNotYet
}

// TxnShardHistories returns the events that the shards of transactional ids keep under the empty id.
func (n *Node) TxnShardHistories(context.Context, history.Query) ([]history.Event, error) {
	return nil, errNotYet
}
