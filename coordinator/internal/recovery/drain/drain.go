// Package drain tells the next start or the next leader which open transactions have no records in flight. Without that proof,
// an abort under transaction version 1 must assume that a record can still reach the partitions after the marker. If kcoord lacks
// the right to ask those partitions for such records, it then has to end the producer's epoch.
//
// A drain holds back new writes, and waits for the responses to the writes in flight, including those that followers have
// forwarded. Then it stores the proof: the coordinator epoch, and the producers whose records may still arrive.
//
// A proof is true only until the next write is admitted:
//
//   - It counts only for the next coordinator epoch. In all releases, each start and each leader durably raises that epoch
//     before it serves. So the proof is void after the first successor, even if that successor crashes, or runs a release that
//     does not read proofs.
//   - It counts only for the first machine of each shard, because a shard forgets its writes when it fails.
//   - If the node goes on after a drain, it durably deletes the proof before it admits a write.
//   - A restore retires all producers, whatever the proof says.
package drain

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

const (
	// maxPause is the longest pause before a drain repeats a check, or retries a write that has failed.
	maxPause = 50 * time.Millisecond
	// storeTimeout limits the wait for storing the result of a drain. It keeps a slow disk from delaying a shutdown or a handover
	// for long.
	storeTimeout = time.Second
)

// ErrHeld is the error with which a write is refused during a drain.
var ErrHeld = fmt.Errorf("%w: the coordinator is about to stop or move", shard.ErrLoading)

// Options are the parts of the node that a Drainer uses.
type Options struct {
	Backend storage.Backend
	Shards  shards.Txns
	Epoch   func() int32    // the current coordinator epoch
	Space   *diskspace.Disk // may be nil
	Log     zerolog.Logger
}

// Drainer holds back new transactional writes, waits for those in flight, and stores the outcome for the next coordinator. It is
// safe for concurrent use.
type Drainer struct {
	o       Options
	closing context.Context

	inherited *proof        // nil: the previous coordinator has not drained
	hasOpened []atomic.Bool // by shard

	draining  sync.Mutex // held from the start of a drain until writes are admitted again
	isHolding atomic.Bool
}

// Open returns a Drainer, and reads which producers the previous coordinator has recorded as having writes in flight (see proof).
// Call it before a shard opens. All drains end with the context.
func Open(closing context.Context, o Options) *Drainer {
	d := &Drainer{o: o, closing: closing, hasOpened: make([]atomic.Bool, len(o.Shards))}
	p, err := d.take()
	if err != nil {
		o.Log.Warn().Err(err).Msg("cannot read whether the previous coordinator stopped in order; open transactions are treated as after a crash")
	} else if p != nil && p.epoch+1 == o.Epoch() {
		d.inherited = p
	}
	return d
}

// Prepare tells a shard's state machine which producers may still have writes in flight, as the previous coordinator recorded
// when it stopped. Call it for each new machine. Only the first machine of each shard gets this information.
func (d *Drainer) Prepare(index int, m *txn.Machine) {
	if isFirst := !d.hasOpened[index].Swap(true); isFirst && d.inherited != nil {
		m.InheritWrites(d.inherited.unanswered)
	}
}

// Check returns ErrHeld for a write during a drain. The shard must call Check and admit the write in a single step, with no other
// request in between.
func (d *Drainer) Check(req txn.Request) error {
	switch req.(type) {
	case txn.BeginWrite, txn.BeginOffsets, txn.AddImplicit:
		if d.isHolding.Load() {
			return ErrHeld
		}
	}
	return nil
}

// Drain implements coordinator.Node.DrainWrites.
func (d *Drainer) Drain(ctx context.Context) (resume func()) {
	holding, resume := context.WithCancel(d.closing)
	drained, stored := make(chan struct{}), make(chan struct{})
	go d.run(ctx, holding, drained, stored)
	select {
	case <-stored:
	case <-drained:
	case <-ctx.Done():
	}
	select {
	case <-stored:
	case <-time.After(storeTimeout):
	}
	return resume
}

// run performs one drain: it holds back new writes, waits for those in flight, and stores the outcome for the next coordinator
// (see proof). It closes the channel drained when the wait ends. It closes the channel stored when the outcome is stored, or
// cannot be stored.
func (d *Drainer) run(waiting, holding context.Context, drained, stored chan<- struct{}) {
	d.draining.Lock()
	defer d.draining.Unlock()
	if holding.Err() != nil || room.CheckReserve(d.o.Space) != nil {
		close(stored)
		return
	}
	d.isHolding.Store(true)
	unanswered, err := d.awaitWrites(waiting)
	close(drained)
	if err == nil {
		err = d.store(proof{d.o.Epoch(), unanswered}.encode())
	}
	if err != nil {
		d.o.Log.Info().Err(err).Msg("could not drain the writes of open transactions; the next coordinator treats them as after a crash")
	}
	close(stored)
	<-holding.Done()
	for d.closing.Err() == nil {
		if d.store(nil) == nil { // delete the drain's result even if storing it failed, because it may be on disk anyway
			d.isHolding.Store(false)
			return
		}
		_ = wait.Sleep(d.closing, maxPause)
	}
}

// awaitWrites waits until no write is in flight, or the context ends. It returns the producers whose records may still arrive.
func (d *Drainer) awaitWrites(ctx context.Context) (map[txn.ProducerID]bool, error) {
	for pause := time.Millisecond; ; pause = min(2*pause, maxPause) {
		all, err := d.o.Shards.AskAll(txn.ListWrites{})
		if err != nil {
			return nil, err
		}
		unanswered, inFlight := map[txn.ProducerID]bool{}, 0
		for _, ofShard := range all {
			for id, count := range ofShard.(map[txn.ProducerID]int) {
				unanswered[id] = true
				inFlight += count
			}
		}
		if inFlight == 0 {
			return unanswered, nil
		}
		select {
		case <-ctx.Done():
			return unanswered, nil
		case <-time.After(pause):
		}
	}
}

// Wait returns when no drain uses the backend any more. Call it after the context of Open has ended.
func (d *Drainer) Wait() {
	d.draining.Lock()
	defer d.draining.Unlock()
}
