package leader

import "sync"

// pending has the messages of one end of a link that wait for a reply of type T. Their ids begin at 1.
type pending[T any] struct {
	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]chan<- T
}

// await sends a message and returns its reply. It returns false if the link ends or the channel stop is closed first.
func (p *pending[T]) await(l *link, stop <-chan struct{}, message func(id uint64) any) (reply T, ok bool) {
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
	select {
	case reply = <-arrived:
		return reply, true
	case <-l.ctx.Done():
	case <-stop:
	}
	p.take(id)
	return reply, false
}

// deliver drops a reply that nobody waits for.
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
