package kafka

import (
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// maxDials is below the default of a broker's socket.listen.backlog.size, which is 50.
	maxDials = 32
	// slowDial is the time after which a dial no longer counts. Its broker may be dead, and the next dial may choose another one.
	// A much shorter time would lift the limit on a busy machine.
	slowDial = time.Second
	// maxDialWait keeps the queue from filling up with clients that have given up.
	maxDialWait = 10 * time.Second
)

var errDialQueue = errors.New("clients connect faster than the broker accepts them")

// dialQueue limits how many clients of a port connect to the broker at a time. After a failover, thousands arrive at once. They
// would overflow the broker's backlog, so that most dials time out, including kcoord's own. The zero value is ready.
type dialQueue struct {
	once    sync.Once
	dialing chan struct{}
}

// enter waits until a client may dial. The caller calls leave when the broker has answered, or the dial has failed.
func (q *dialQueue) enter(closed <-chan struct{}) (leave func(), err error) {
	q.once.Do(func() { q.dialing = make(chan struct{}, maxDials) })
	select {
	case q.dialing <- struct{}{}:
	case <-time.After(maxDialWait):
		return nil, errDialQueue
	case <-closed:
		return nil, net.ErrClosed
	}
	slow := time.AfterFunc(slowDial, func() { <-q.dialing })
	return func() {
		if slow.Stop() {
			<-q.dialing
		}
	}, nil
}
