package leader

import (
	"context"

	"github.com/kcoord/kcoord/internal/peer/relay"
)

// question goes from the leader to a follower, which replies with an answer of the same ID.
type question struct {
	ID       uint64
	Question relay.Question
}

type answer struct {
	ID     uint64
	Answer relay.Answer
}

// Relay returns the part of the session that relays the connections of clients.
func (s *Session) Relay() relay.Leader { return relaySession{s} }

type relaySession struct{ *Session }

func (s relaySession) NumberConn() func(context.Context) (uint64, error) {
	await := s.send(request{NumberConn: true})
	return func(ctx context.Context) (uint64, error) {
		resp, err := resultOf(await(ctx.Done()))
		return resp.Conn, err
	}
}

func (s relaySession) Relay(stop <-chan struct{}, r relay.Request, broker relay.Asker) ([]byte, error) {
	s.mu.Lock()
	s.brokers[r.Conn] = broker
	s.mu.Unlock()
	resp, err := s.callUntil(stop, request{Relay: &r})
	return resp.Frame, err
}

func (s relaySession) CloseConn(conn uint64) {
	s.mu.Lock()
	_, isOpen := s.brokers[conn]
	delete(s.brokers, conn)
	s.mu.Unlock()
	if isOpen {
		s.link.send(request{CloseConn: conn})
	}
}

// answerQuestion sends the leader's question to the broker of a relayed connection, waits for the answer, and sends it to the
// leader.
func (s *Session) answerQuestion(q *question) {
	s.mu.Lock()
	broker := s.brokers[q.Question.Conn]
	s.mu.Unlock()
	a := relay.Answer{Failed: true}
	if broker != nil {
		a = broker(q.Question)
	}
	s.link.send(request{Answer: &answer{q.ID, a}})
}

// handleRelay handles the messages about relayed connections, and returns false for all others. It must see the messages in the
// order of their arrival. Otherwise a request could be handled after the message that closes its connection, and would open that
// connection again.
func (f *follower) handleRelay(req request) bool {
	switch {
	case req.NumberConn:
		f.link.send(response{ID: req.ID, Conn: f.term.Relay.NumberConn()})
	case req.Relay != nil:
		f.relay(req.ID, *req.Relay)
	case req.Answer != nil:
		f.answers.deliver(req.Answer.ID, req.Answer.Answer)
	case req.CloseConn != 0:
		if c := f.conns[req.CloseConn]; c != nil {
			delete(f.conns, req.CloseConn)
			c.Close()
		}
	default:
		return false
	}
	return true
}

func (f *follower) relay(id uint64, r relay.Request) {
	c := f.conns[r.Conn]
	if c == nil {
		var err error
		if c, err = f.term.Relay.Open(r, f.ask); err != nil {
			f.link.send(response{ID: id, Failed: true})
			return
		}
		f.conns[r.Conn] = c
	}
	f.respond(id, func() response {
		frame, err := c.Handle(r)
		return response{Frame: frame, Failed: err != nil}
	})
}

// ask is a relay.Asker.
func (f *follower) ask(q relay.Question) relay.Answer {
	a, ok := f.answers.send(f.link, func(id uint64) any { return response{Question: &question{id, q}} })(nil)
	a.Failed = a.Failed || !ok
	return a
}
