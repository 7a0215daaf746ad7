package server

import (
	"errors"
	"fmt"

	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// checkReady returns why clients cannot be served yet, or nil. It fails as soon as the shutdown begins, so that load
// balancers stop sending clients.
func (s *server) checkReady() error {
	if !s.listening.Load() {
		return errors.New("kcoord does not accept clients")
	}
	select {
	case <-s.upstream.Ready():
	default:
		return errors.New("the broker has not responded yet")
	}
	switch err := s.upstream.Down(); {
	case errors.Is(err, upstream.ErrOtherCluster):
		return err
	case err != nil:
		return errors.New("the broker does not respond")
	}
	if opened, total := s.node.Opened(); opened < total {
		return fmt.Errorf("%d of %d shards are open", opened, total)
	}
	return nil
}

// warning names brokers that clients of a gateway cannot see. kcoord is ready nevertheless: clients can reach the other
// brokers, and would lose these too if a load balancer took kcoord out of service.
func (s *server) warning() string {
	if s.gateway == nil {
		return ""
	}
	hidden := s.gateway.Hidden(s.upstream.Live())
	if len(hidden) == 0 {
		return ""
	}
	return fmt.Sprintf("clients cannot see brokers %v, because gateway.listen has no port for them (see the log)", hidden)
}

// isAlive reports whether the coordinator still works. It takes the lock of every shard, so it does not return if a
// shard hangs.
func (s *server) isAlive() bool {
	opened, _ := s.node.Opened()
	return opened >= 0
}
