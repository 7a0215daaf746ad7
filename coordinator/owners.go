package coordinator

import (
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/owners"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

func (n *Node) openOwners() {
	n.owners = owners.New(owners.Options{
		Shards: ownedShards{n}, NoteMoves: n.Versions.NoteMoves, Connect: n.o.Cluster, Log: n.o.Log,
		LogHasOffsets: func(ctx context.Context, group string, since time.Time) (bool, error) {
			return n.watcher.LogHasOffsets(ctx, group, since) // the watcher starts later
		},
	})
	n.LeaveToBroker(n.o.BrokerGroups, n.o.BrokerTxns)
}

// awaitOwner sends a request again that a shard has put off.
func awaitOwner[Req, Rec, Resp, Eff any](n *Node, s shards.Shard[Req, Rec, Resp, Eff], name entity.Name, why error, req Req, reply func(Resp, error)) {
	var none Resp
	n.preferIfHeld(name, why)
	switch err := n.owners.Await(context.Background(), name, why, func() error { return s.Offer(req, reply) }); {
	case errors.Is(err, ownership.ErrOff):
		s.Do(req, reply)
	case errors.Is(err, ownership.ErrHidden) && isOfProduce(req):
		reply(none, ownership.ErrAtBroker)
	case err != nil:
		reply(none, err)
	}
}

// isOfProduce reports whether a request checks a Produce. That arrives at the leader of its partition, which cannot say
// whether the brokers have a hidden id. But kcoord does not have the id, so only a broker can have started the producer.
func isOfProduce(req any) bool {
	switch req.(type) {
	case txn.BeginWrite, txn.AddImplicit:
		return true
	}
	return false
}

// preferIfHeld lets a restored name that is in use overtake the others.
func (n *Node) preferIfHeld(name entity.Name, why error) {
	if errors.Is(why, ownership.ErrHeld) {
		n.owners.Prefer(name)
	}
}

// LeaveToBroker changes Options.BrokerGroups and BrokerTxns. Names that are in use keep their owner.
func (n *Node) LeaveToBroker(groups, txns *regexp.Regexp) {
	if n.o.WatchOnly {
		groups, txns = anyName, anyName
	}
	n.owners.Leave(groups, txns)
}

var anyName = regexp.MustCompile("")

// CheckOwners returns nil if the broker can own names, and otherwise why the node owns all.
func (n *Node) CheckOwners() error { return n.owners.Check() }

// Has is a quick hint that kcoord owns a name. It reads nothing and does not allocate. If it is false, ask Owner.
//
// It cannot share a lock with the request itself: in between, a handler may ask the broker for rights and topics.
func (n *Node) Has(name entity.Name) bool {
	switch {
	case !n.owners.Covers(name):
		return true
	case name.Kind == entity.Txn:
		return n.txns.Of(name.ID).Owns(name.ID)
	}
	return n.groups.Of(name.ID).Owns(name.ID)
}

// Owner returns the owner of a name. It waits for the broker and for a move, at most five seconds. If it cannot tell, the
// error is ErrNotCoordinator or ErrLoading.
func (n *Node) Owner(ctx context.Context, q ownership.Question) (ownership.Answer, error) {
	return n.owners.Owner(ctx, q)
}

// Owners is Owner for several names at the same time. Instead of an error, the owner is ownership.Nobody.
func (n *Node) Owners(ctx context.Context, questions []ownership.Question) []ownership.Answer {
	answers := n.owners.Owners(ctx, questions)
	for i, q := range questions {
		if q.Passage != nil && (answers[i].Owner == ownership.Broker || q.Passage.Outcome != history.InFlight) {
			n.watcher.Announce(q.ID, q.Passage)
		}
		if q.Commit != nil && answers[i].IsGuarded {
			var err error
			if answers[i].Refusal, err = n.checkGuarded(ctx, q.ID, q.Commit); err != nil {
				answers[i] = ownership.Answer{}
			}
		}
	}
	return answers
}

// Inspect returns what the node knows about the owner of a name. It asks no broker, and waits for no move.
func (n *Node) Inspect(ctx context.Context, name entity.Name) (ownership.Status, error) {
	return n.owners.Inspect(ctx, name)
}

// Moves returns the unfinished moves.
func (n *Node) Moves() []ownership.Moving { return n.owners.Moves() }

// Cluster returns the client for the brokers' own coordinators, or nil without Options.Cluster.
func (n *Node) Cluster() cluster.Brokers {
	if n.owners.Cluster == nil {
		return nil
	}
	return n.owners.Cluster
}

// ownedShards implements owners.Shards. Owners do not depend on the comparison with the brokers, so it does not wait for
// that.
type ownedShards struct{ n *Node }

func (o ownedShards) Offer(name entity.Name, req ownership.Request, reply func(any, error)) (why error) {
	defer func() { o.n.preferIfHeld(name, why) }()
	if name.Kind == entity.Txn {
		return o.n.txns.Of(name.ID).Offer(req, func(resp txn.Response, err error) { reply(resp, err) })
	}
	return o.n.groups.Of(name.ID).Offer(req, reply)
}

func (o ownedShards) Keys(kind entity.Kind) (all []owners.Keys) {
	if kind == entity.Txn {
		for _, s := range o.n.txns {
			all = append(all, s.PrivateKeys)
		}
		return all
	}
	for _, s := range o.n.groups {
		all = append(all, s.PrivateKeys)
	}
	return all
}
