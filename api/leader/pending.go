package leader

import "sync"

// pending tracks the sent messages that wait for a reply of type T, at one end of a link. Their ids begin at 1.
type pending[T any] struct {
	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]chan<- T
}

// send queues a message, and returns the function await, which waits for the reply. await returns false if the link ends or its
// stop channel is closed before the reply arrives.
func (p *pending[T]) send(l *link, message func(id uint64) any) (await func(stop <-chan struct{}) (T, bool)) {
	arrived := make(chan T, 1)
	p.mu.Lock()
	if p.waiting == nil {
		p.waiting = map[uint64]chan<- T{}
	}
	p.lastID++
	id := p.lastID
	p.waiting[id] = arrived
	p.mu.Unlock()
	l.send(message(id))
	return func(stop <-chan struct{}) (reply T, ok bool) {
		select {
		case reply = <-arrived:
			return reply, true
		case <-l.ctx.Done():
		case <-stop:
		}
		p.take(id)
		return reply, false
	}
}

// deliver passes a reply to the sender of the message with this id. It drops the reply if that sender has stopped waiting.
func (p *pending[T]) deliver(id uint64, reply T) {
	if caller := p.take(id); caller != nil {
		caller <- reply
	}
}

func (p *pending[T]) take(id uint64) chan<- T {
	p.mu.Lock()
	defer p.mu.Unlock()
	caller := p.waiting[id]
	delete(p.waiting, id)
	return caller
}
