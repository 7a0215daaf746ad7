package pebblelog

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// fullEntry is the uncompressed size at which a raft entry or a write set (one shard's new records) is full. A full entry accepts
// no more write sets, and a full write set accepts no more steps. So an entry has at most twice this size, plus one step. An
// entry contains at most one write set of each shard.
const fullEntry = 1 << 20

// Leader is the storage.Backend of a replica while it leads its quorum. It ends with its term.
type Leader struct {
	b       *Backend
	propose func(sets []byte)
	current func() bool

	queue     queue[request]
	proposing sync.WaitGroup           // waits for proposeLoop
	inFlight  atomic.Pointer[proposal] // the proposal that waits for Apply, or nil
	applied   chan struct{}            // gets a signal when Apply is done with the proposal

	ending sync.Once
	cause  atomic.Pointer[error] // why the term has ended
	done   chan struct{}
}

var _ storage.Backend = (*Leader)(nil)

// request asks the leader to propose a raft entry. Either a shard has new records, or a Log waits for the confirmation that this
// node still leads.
type request struct {
	shard        *shard
	set          writeSet // filled in by takeRequests
	confirmation durableReport
}

// rank orders the requests: first the confirmations, and then the write sets by shard.
func (r *request) rank() storage.ShardID {
	if r.shard == nil {
		return -1
	}
	return r.shard.id
}

// proposal describes the entry in flight.
type proposal struct {
	sets          []writeSet
	confirmations []durableReport
	began         time.Time
}

// Lead begins a term, and ends the previous one. The Leader calls propose with encoded write sets, which are valid only until
// propose returns. It proposes again only after Apply has received the previous proposal. The argument current is a function that
// reports whether the lease is still valid. Neither propose nor current may block.
//
// REQUIRES: all earlier entries were applied, and Apply is not running.
func (b *Backend) Lead(propose func(sets []byte), current func() bool) (*Leader, error) {
	if !b.beginUse() {
		return nil, fmt.Errorf("lead: %w", storage.ErrClosed)
	}
	defer b.uses.Done()
	b.dropUncommitted()
	l := &Leader{b: b, propose: propose, current: current, applied: make(chan struct{}, 1), done: make(chan struct{})}
	l.queue.init(l.Err)
	b.leader.Store(l)
	if err := b.err(); err != nil {
		return nil, err
	}
	l.proposing.Go(l.proposeLoop)
	return l, nil
}

// Open implements storage.Backend.
func (l *Leader) Open(id storage.ShardID, durable func(storage.Offset, error)) (storage.Log, error) {
	if err := l.Err(); err != nil {
		return nil, fmt.Errorf("open shard %d: %w", id, err)
	}
	_, done, err := l.b.useShard(id, "open") // copies the records of earlier terms to the key table, where Load looks
	if err != nil {
		return nil, cmp.Or(l.Err(), err)
	}
	defer done()
	return l.b.open(id, durable, l)
}

// Current reports whether this node is certainly still the leader.
func (l *Leader) Current() bool { return l.current() && l.Err() == nil }

// Done returns a channel that is closed when the term has ended.
func (l *Leader) Done() <-chan struct{} { return l.done }

// Err returns why the term has ended. It returns nil during the term, and for a nil Leader.
func (l *Leader) Err() error {
	if l != nil {
		if cause := l.cause.Load(); cause != nil {
			return *cause
		}
	}
	return nil
}

// Depose ends the term. The durable callbacks of all open Logs get storage.ErrDeposed. Depose waits neither for them
// nor for the disk.
func (l *Leader) Depose() { l.end(storage.ErrDeposed) }

// Close implements storage.Backend. It waits until all appended records are committed, or until Depose is called. The
// replica stays open.
func (l *Leader) Close() (err error) {
	if l.Err() == nil {
		for _, s := range l.b.allShards() {
			err = cmp.Or(err, s.fence(l))
		}
		l.end(storage.ErrClosed)
	}
	return err
}

func (l *Leader) end(cause error) {
	l.ending.Do(func() {
		l.cause.Store(&cause)
		close(l.done)
		l.queue.wakeAll()
		for _, s := range l.b.allShards() {
			s.mu.Lock()
			if s.log != nil {
				l.b.reportQueue.add(durableReport{log: s.log, err: cause})
			}
			s.reported.Broadcast()
			s.mu.Unlock()
		}
	})
}

// dropUncommitted ends the latest term, and removes its uncommitted steps from memory.
func (b *Backend) dropUncommitted() {
	l := b.leader.Load()
	if l == nil {
		return
	}
	l.Depose()
	l.proposing.Wait()
	for _, s := range b.allShards() {
		s.mu.Lock()
		if s.loaded.Load() {
			s.end = storage.Offset(s.durable.Load())
			s.log, s.writeSetLog, s.writeSet, s.fullSets, s.isLazy = nil, nil, nil, nil, false
			s.tail.dropUncommitted(s.end)
		}
		s.mu.Unlock()
	}
	b.leader.Store(nil)
}

// proposeLoop takes the place of commitLoop on the leader of a quorum. It keeps only one raft entry in flight. New records
// collect meanwhile, so entries get larger when the quorum is busy.
func (l *Leader) proposeLoop() {
	var requests []request
	var p proposal
	var e entryEncoder
	for {
		l.queue.await()
		runtime.Gosched() // see commitLoop
		var ok bool
		if requests, ok = l.takeRequests(requests); !ok {
			return
		}
		for rest := requests; len(rest) > 0; {
			rest = p.fill(rest)
			sets := e.encode(p.sets)
			l.inFlight.Store(&p)
			l.propose(sets)
			select {
			case <-l.applied:
			case <-l.done:
				return
			}
			clear(p.sets)
			clear(p.confirmations)
		}
		clear(requests)
	}
}

// takeRequests is like queue.take, and also takes the write set of each request. The sets may need several entries, and the term
// may end between them. So they are sorted by shard, which keeps the order that storage.Log.AppendLazily promises.
func (l *Leader) takeRequests(empty []request) ([]request, bool) {
	l.b.cutting.Lock()
	defer l.b.cutting.Unlock()
	requests, ok := l.queue.take(empty)
	for i := range requests {
		if s := requests[i].shard; s != nil {
			requests[i].set = s.takeWriteSet()
		}
	}
	slices.SortStableFunc(requests, func(a, b request) int { return cmp.Compare(a.rank(), b.rank()) })
	return requests, ok
}

// fill begins a new proposal with as many requests as fit into an entry. It returns the other requests.
func (p *proposal) fill(requests []request) []request {
	*p = proposal{sets: p.sets[:0], confirmations: p.confirmations[:0], began: time.Now()}
	for size := 0; len(requests) > 0 && size < fullEntry; requests = requests[1:] {
		if w := requests[0].set; w.shard != nil {
			p.sets = append(p.sets, w)
			size += sizeOfBatches(w.batches)
		} else {
			p.confirmations = append(p.confirmations, requests[0].confirmation)
		}
	}
	return requests
}

func sizeOfBatches(batches []*recordbatch.Builder) (size int) {
	for _, b := range batches {
		size += b.Len()
	}
	return size
}

// committed is called after a proposal was applied. It queues the callbacks of the Confirm calls that waited for the proposal,
// and lets the Leader make the next proposal.
func (l *Leader) committed(p *proposal, size int) {
	l.b.committed(p.sets, size, p.began)
	for _, r := range p.confirmations {
		l.b.reportQueue.add(r)
	}
	l.applied <- struct{}{}
}
