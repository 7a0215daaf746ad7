package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/ownership"
)

// Coordinator handles requests about groups. It calls the function reply exactly once, from any goroutine. The function
// does not block.
type Coordinator interface {
	// Group sends a request to the shard of its group.
	Group(req group.Request, reply func(group.Response, error))
	// EachGroup sends a request to all shards. The responses are in the order of the shards.
	EachGroup(req group.Request, reply func([]group.Response, error))
}

// Transactions handles requests about transactions. It calls the function reply exactly once, from any goroutine. The
// function does not block.
type Transactions interface {
	// Txn sends a request to the shard of its transactional id.
	Txn(req txn.Request, reply func(txn.Response, error))
	// EachTxn sends a request to all shards. The responses are in the order of the shards.
	EachTxn(req txn.Request, reply func([]txn.Response, error))
	// CommitInTxn sends offsets to the transaction's shard, and then to the group's shard.
	CommitInTxn(req coordinator.TxnCommit, reply func(group.TxnCommitted, error))
	// Marker writes a marker to a partition of __consumer_offsets.
	Marker(partition int32, m group.Marker, reply func(group.Response, error))
}

// Groups returns the coordinator of groups for the current request.
func (c *conn) Groups() call.Groups {
	if c.role == nil {
		return c.srv.o.Coordinator
	}
	return c.node()
}

// Transactions returns the coordinator of transactions for the current request.
func (c *conn) Transactions() call.Transactions {
	if c.role == nil {
		return c.srv.o.Transactions
	}
	return c.node()
}

// ownerSource is a Coordinator, a Node or a Leader that knows the owners of names. With others, kcoord owns all names.
type ownerSource interface {
	Owners(ctx context.Context, questions []ownership.Question) []ownership.Answer
}

// localOwner is a Coordinator or a Node that can tell without waiting that it owns a name.
type localOwner interface{ Has(ownership.Name) bool }

// clusterSource is a Coordinator or a Node that sends requests with kcoord's account.
type clusterSource interface{ Cluster() ownership.Brokers }

// latestCoordinator returns the coordinator or the leader of the latest term, because a request that the broker has
// parked may outlast its own. It returns nil if there is none.
func (c *conn) latestCoordinator() any {
	if c.role == nil {
		return c.srv.o.Coordinator
	}
	role := c.srv.o.Quorum.Role()
	if role.Node != nil {
		return role.Node
	}
	return role.Leader
}

// Owns implements call.Ownership.
func (c *conn) Owns(name ownership.Name) bool {
	switch source := c.latestCoordinator().(type) {
	case localOwner:
		return source.Has(name)
	case ownerSource:
		return false
	}
	return true
}

// Owners implements call.Ownership. If there is no leader to ask, the handlers of kcoord's own names send the error.
func (c *conn) Owners(questions []call.Question) []ownership.Answer {
	if source, ok := c.latestCoordinator().(ownerSource); ok && len(questions) > 0 {
		return source.Owners(c.Context(), questions)
	}
	return slices.Repeat([]ownership.Answer{{Owner: ownership.Kcoord}}, len(questions))
}

// ListsBroker implements call.Ownership. A follower lists its broker itself. In a quorum of gateways, clients ask the
// leader's own port in addition to the brokers' ports, so it must not repeat their names.
func (c *conn) ListsBroker() bool {
	_, hasOwners := c.latestCoordinator().(ownerSource)
	return hasOwners && !c.srv.o.Embedded && !c.isRelayed && (c.port.listener.Gateway == nil || c.port.node >= 0 || c.srv.o.Quorum == nil)
}

// accountTimeout limits ForwardWithAccount with its retries.
const accountTimeout = 5 * time.Second

// ForwardWithAccount implements call.Broker.
func (c *conn) ForwardWithAccount(name ownership.Name, req kmsg.Request) (kmsg.Response, error) {
	node, ok := c.latestCoordinator().(clusterSource)
	if !ok {
		return nil, coordinator.ErrNotCoordinator
	}
	ctx, cancel := context.WithTimeout(c.Context(), accountTimeout)
	defer cancel()
	c.srv.m.passedThrough(kmsg.Key(req.Key()))
	resp, err := node.Cluster().Coordinator(ctx, name, req)
	if err != nil {
		return nil, coordinator.ErrNotCoordinator
	}
	return resp, nil
}

// isForBrokerItself reports whether another kcoord has sent the current request to the broker behind this sidecar.
func (c *conn) isForBrokerItself(a *call.API) bool {
	return c.clientID == ownership.ClientID && c.port.listener.Gateway == nil && !c.srv.o.Embedded && !c.isRelayed && !c.isStranger() &&
		!a.Parks && saslAPIs[a.Key] == nil
}
