// Package shards selects the shard of a group or transactional id, and sends requests to it. It ignores owners and moves.
package shards

import (
	"context"
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/coordinator/txn"
	txnstate "github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// FirstTxn is the id of the first shard of transactional ids. The shards of groups begin at 0. Their ids must be the lower
// ones, so that a transaction's completion cannot become durable before its markers in groups: see storage.Log.AppendLazily.
const FirstTxn storage.ShardID = 0x4000

// These aliases instantiate the generic types for groups and for transactional ids.
type (
	Groups       = Set[group.Request, state.Record, group.Response, group.Effect]
	Group        = Shard[group.Request, state.Record, group.Response, group.Effect]
	GroupMachine = machine.Machine[group.Request, state.Record, group.Response, group.Effect]

	Txns       = Set[txn.Request, txnstate.Record, txn.Response, txn.Effect]
	Txn        = Shard[txn.Request, txnstate.Record, txn.Response, txn.Effect]
	TxnMachine = machine.Machine[txn.Request, txnstate.Record, txn.Response, txn.Effect]
)

// Shard is a *shard.Shard. Go compiles all methods of a generic type again in each package that can reach the type, even
// through private fields. This interface avoids that work in the packages that use a coordinator.Node.
type Shard[Req, Rec, Resp, Eff any] interface {
	Open() error
	Reopen(before func(end storage.Offset)) error
	Close()

	Do(req Req, reply func(Resp, error))
	DoLazily(req Req, reply func(Resp, error))
	Offer(req Req, reply func(Resp, error)) error
	Fire()
	Adjust(change func(machine.Machine[Req, Rec, Resp, Eff]))
	Evict(before time.Time) (oldest, latest time.Time, some bool)

	Look(see func(machine.Machine[Req, Rec, Resp, Eff]))
	LookAt(entity string, see func(machine.Machine[Req, Rec, Resp, Eff])) (wasInMemory bool, err error)
	Owns(entity string) bool
	Waiting() (gated, parked int)

	Orphans() (storage.OrphanReader, error)
	PrivateKeys(prefix string, visit func(key []byte)) error
	ScanBodies(entities []string, visit func(entity int, at storage.Offset, r storage.Record)) error
	Stored(entity string, visit func(storage.Offset, storage.Record) error) error
}

type request interface{ Entity() (id string, one bool) }

// Set contains all shards of one kind.
type Set[Req request, Rec, Resp, Eff any] []Shard[Req, Rec, Resp, Eff]

// Partition returns the index of an id's shard.
func (s Set[Req, Rec, Resp, Eff]) Partition(id string) int32 { return entity.Partition(id, len(s)) }

// Of returns the shard of an id.
func (s Set[Req, Rec, Resp, Eff]) Of(id string) Shard[Req, Rec, Resp, Eff] {
	return s[s.Partition(id)]
}

// For returns the shard of a request's id.
func (s Set[Req, Rec, Resp, Eff]) For(req Req) Shard[Req, Rec, Resp, Eff] {
	id, _ := req.Entity()
	return s.Of(id)
}

// Ask sends a request to the shard of its id, and waits for the response.
func (s Set[Req, Rec, Resp, Eff]) Ask(req Req) (Resp, error) {
	return wait.Reply(context.Background(), func(reply func(Resp, error)) { s.For(req).Do(req, reply) })
}

// DoAll sends a request to all shards. The function reply gets the responses in the order of the shards, or the first error.
func (s Set[Req, Rec, Resp, Eff]) DoAll(req Req, reply func([]Resp, error)) {
	gather(len(s), reply, func(i int, reply func(Resp, error)) { s[i].Do(req, reply) })
}

// AskAll is like DoAll, but waits.
func (s Set[Req, Rec, Resp, Eff]) AskAll(req Req) ([]Resp, error) {
	return wait.Reply(context.Background(), func(reply func([]Resp, error)) { s.DoAll(req, reply) })
}

// AdjustAll calls Adjust on all shards concurrently. Adjust waits while its shard is being opened. At startup the shards open one
// after the other, so sequential calls could wait until all of them are open.
func (s Set[Req, Rec, Resp, Eff]) AdjustAll(change func(partition int, m machine.Machine[Req, Rec, Resp, Eff])) {
	var adjusting sync.WaitGroup
	for i, one := range s {
		adjusting.Go(func() { one.Adjust(func(m machine.Machine[Req, Rec, Resp, Eff]) { change(i, m) }) })
	}
	adjusting.Wait()
}

// Look passes the state machine of a group shard to a callback, at a moment when the shard does not use the machine. It returns
// shard.ErrLoading if the shard is not open.
func Look(s Group, see func(*group.Machine)) error {
	err := shard.ErrLoading
	s.Look(func(m GroupMachine) {
		if m != nil {
			see(m.(*group.Machine))
			err = nil
		}
	})
	return err
}
