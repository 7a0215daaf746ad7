package kafka

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxDials limits the dials that run at the same time. It is below the default of a broker's socket.listen.backlog.size,
	// which is 50.
	maxDials = 32
	// slowDial is the time after which a dial no longer counts against maxDials. Its broker may be dead, and the next dial may
	// choose another one. With a much shorter time, maxDials would have no effect on a busy machine.
	slowDial = time.Second
	// distantDial replaces slowDial for a distant broker, that is, one that has never answered in less than distantDial. Dials to
	// such a broker spend their time in the network, and not in the broker's backlog.
	distantDial = 20 * time.Millisecond
	// maxDialWait keeps the queue from filling up with clients that have given up.
	maxDialWait = 10 * time.Second
)

var errDialQueue = errors.New("clients connect faster than the broker accepts them")

// dialQueue limits how many clients of a port connect to the broker at a time. After a failover, thousands arrive at once. They
// would overflow the broker's backlog, so that most dials time out, including kcoord's own. The zero value is ready.
type dialQueue struct {
	once    sync.Once
	dialing chan struct{}

	hasFastAnswer, hasSlowAnswer atomic.Bool // whether any answer has taken at most distantDial, and whether any has taken longer
}

// enter waits until a client may dial. The caller calls leave when the broker has answered, or the dial has failed.
// The wait ends early if the server stops, or the connection is closed.
func (q *dialQueue) enter(stop, closed <-chan struct{}) (leave func(), err error) {
	q.once.Do(func() { q.dialing = make(chan struct{}, maxDials) })
	select {
	case q.dialing <- struct{}{}:
		return q.countDial(), nil
	default:
	}
	select {
	case q.dialing <- struct{}{}:
		return q.countDial(), nil
	case <-time.After(maxDialWait):
		return nil, errDialQueue
	case <-stop:
		return nil, errDrained
	case <-closed:
		return nil, net.ErrClosed
	}
}

// countDial counts a dial against maxDials until leave is called, or until the dial has taken too long.
func (q *dialQueue) countDial() (leave func()) {
	limit := slowDial
	if q.hasSlowAnswer.Load() && !q.hasFastAnswer.Load() {
		limit = distantDial
	}
	slow := time.AfterFunc(limit, func() { <-q.dialing })
	return func() {
		if slow.Stop() {
			<-q.dialing
		}
	}
}

// noteAnswer records the time from a dial to the broker's first answer.
func (q *dialQueue) noteAnswer(took time.Duration) {
	if took <= distantDial {
		q.hasFastAnswer.Store(true)
	} else {
		q.hasSlowAnswer.Store(true)
	}
}
