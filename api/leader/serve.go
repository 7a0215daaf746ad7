package leader

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/peer/relay"
	"github.com/kcoord/kcoord/internal/wait"
)

// Coordinator is the *coordinator.Node of one term.
type Coordinator interface {
	Txn(req txn.Request, reply func(txn.Response, error))
	Marker(partition int32, m group.Marker, reply func(group.Response, error))
	Partitions() int32
}

// Term answers the calls of followers during one term. Each function serves a method of Session. All fields are required.
type Term struct {
	Coordinator          Coordinator
	TopicsChanged        func(deleted bool)
	TopicsChangedByName  func(names []string, deleted bool)
	GroupSettingsChanged func(groups []string)
	Owners               func(ctx context.Context, questions []ownership.Question) []ownership.Answer
	Answer               func(ctx context.Context, client, principal string, frame []byte) ([]byte, error)
	GuardFeatures        func(ctx context.Context, c features.Call) (refusal string, err error)
	Relay                relay.Handler
}

// Serve serves a follower's session until ctx ends or the connection breaks. It closes the connection.
func (t Term) Serve(ctx context.Context, nc net.Conn) {
	f := &follower{term: t, link: newLink(ctx, nc), writes: map[writer]int{}, conns: map[uint64]relay.Conn{}}
	for {
		var req request
		if f.link.receive(&req) != nil {
			break
		}
		if panics.Catch(func() { f.dispatch(req) }) != nil {
			break
		}
	}
	f.link.close()
	for _, c := range f.conns {
		c.Close()
	}
	f.handling.Wait()
	for w, count := range f.writes {
		for range count {
			f.endWrite(txn.EndWrite{TransactionalID: w.id, Producer: w.producer, IsPassed: w.isPassed, Unanswered: true})
		}
	}
}

// follower is the leader's end of a session.
type follower struct {
	term     Term
	link     *link
	handling sync.WaitGroup
	conns    map[uint64]relay.Conn // by number; only Serve's goroutine uses it
	answers  pending[relay.Answer]

	mu     sync.Mutex
	writes map[writer]int // the writes that shards count as in flight
}

type writer struct {
	id       string
	producer txn.Producer
	isPassed bool
}

func (f *follower) dispatch(req request) {
	if !f.handleRelay(req) {
		f.respond(req.ID, func() response { return f.handle(req) })
	}
}

// respond runs handle on its own goroutine, and sends the result to the follower. The call may be slow, because a shard may first
// have to load a group or transactional id from disk.
func (f *follower) respond(id uint64, handle func() response) {
	f.handling.Go(func() {
		var resp response
		if panics.Catch(func() { resp = handle() }) != nil {
			f.link.close() // the call's outcome is unknown, as after a lost connection
			return
		}
		resp.ID = id
		f.link.send(resp)
	})
}

func (f *follower) handle(req request) response {
	switch {
	case req.Ping:
	case req.AddImplicit != nil:
		resp := f.askTxn(*req.AddImplicit)
		if result, ok := resp.(txn.Result); ok {
			return response{Code: result.Code}
		}
		return failure(resp)
	case req.BeginWrite != nil:
		return f.beginWrite(*req.BeginWrite, writer{id: req.BeginWrite.TransactionalID, producer: req.BeginWrite.Producer})
	case req.BeginOffsets != nil:
		return f.beginWrite(*req.BeginOffsets, writer{id: req.BeginOffsets.TransactionalID, producer: req.BeginOffsets.Producer})
	case req.Pass != nil:
		passage, ok := f.askTxn(*req.Pass).(txn.Passage)
		if passage.Counted {
			f.count(writer{req.Pass.TransactionalID, req.Pass.Producer, true})
		}
		return response{Passage: passage, Failed: !ok}
	case req.OffsetsRefused != nil:
		f.askTxn(*req.OffsetsRefused)
	case req.EndWrite != nil:
		f.endWrite(*req.EndWrite)
	case req.Marker != nil:
		return f.writeMarker(*req.Marker)
	case req.TopicsChanged != nil && req.TopicsChanged.Names != nil:
		f.term.TopicsChangedByName(req.TopicsChanged.Names, req.TopicsChanged.Deleted)
	case req.TopicsChanged != nil:
		f.term.TopicsChanged(req.TopicsChanged.Deleted)
	case req.GroupSettingsChanged != nil:
		f.term.GroupSettingsChanged(req.GroupSettingsChanged)
	case req.Owners != nil:
		return response{Owners: f.term.Owners(f.link.ctx, req.Owners)}
	case req.Features != nil:
		refusal, err := f.term.GuardFeatures(f.link.ctx, *req.Features)
		return response{Refusal: refusal, HasNoVerdict: err != nil}
	case req.Kafka != nil:
		frame, err := f.term.Answer(f.link.ctx, req.Kafka.Client, req.Kafka.Principal, req.Kafka.Frame)
		return response{Frame: frame, Failed: err != nil}
	default: // an unknown call, from a follower that runs a later release
		return response{Failed: true}
	}
	return response{}
}

func (f *follower) beginWrite(req txn.Request, w writer) response {
	switch resp := f.askTxn(req).(type) {
	case txn.WriteVerdict:
		if resp.Counted {
			f.count(w)
		}
		return response{Verdict: resp}
	case txn.Result:
		return response{Verdict: txn.WriteVerdict{Code: resp.Code}}
	default:
		return failure(resp)
	}
}

func (f *follower) count(w writer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writes[w]++
}

// failure returns the response for an error of the coordinator.
func failure(result any) response {
	err, _ := result.(error)
	return response{Failed: true, IsAtBroker: errors.Is(err, ownership.ErrAtBroker)}
}

// endWrite tells the shard that a write of this session is no longer in flight. It does not wait for the shard's reply, which
// comes only after a write to disk. The follower only needs to know that the shard gets the request before the producer's EndTxn.
func (f *follower) endWrite(req txn.EndWrite) {
	w := writer{req.TransactionalID, req.Producer, req.IsPassed}
	f.mu.Lock()
	count := f.writes[w]
	if count > 1 {
		f.writes[w]--
	} else {
		delete(f.writes, w)
	}
	f.mu.Unlock()
	if count > 0 {
		f.term.Coordinator.Txn(req, func(txn.Response, error) {})
	}
}

func (f *follower) writeMarker(m marker) response {
	c := f.term.Coordinator
	if m.Partition < 0 || m.Partition >= c.Partitions() {
		return response{Failed: true}
	}
	marked, ok := await(func(reply func(group.Response, error)) { c.Marker(m.Partition, m.Marker, reply) }).(group.Marked)
	return response{Code: marked.ErrorCode, Failed: !ok}
}

func (f *follower) askTxn(req txn.Request) any {
	return await(func(reply func(txn.Response, error)) { f.term.Coordinator.Txn(req, reply) })
}

// await sends a request to the coordinator, and returns its response or its error.
func await[T any](send func(reply func(T, error))) any {
	resp, err := wait.Reply(context.Background(), send)
	if err != nil {
		return err
	}
	return resp
}
