package marker

import (
	"errors"

	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

func (s *Sender) coordinatorEpoch() int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.epoch
}

// raiseEpoch raises the coordinator epoch after a request without a response. It must return before the request's
// markers are sent again.
//
// The request may still reach the broker later, while the producer's next transaction is open in the same partition. In
// transaction version 1 both transactions have the same producer epoch, so the late marker would end the wrong one. But
// a partition also refuses markers with a lower coordinator epoch than the latest marker of the producer. So the
// repeated marker fences the late one.
func (s *Sender) raiseEpoch() {
	s.raising.Lock()
	defer s.raising.Unlock()
	for logged := false; ; logged = true {
		epoch, err := s.nextEpoch()
		if err == nil {
			s.mu.Lock()
			s.epoch = epoch
			s.mu.Unlock()
			return
		}
		if !logged && !errors.Is(err, storage.ErrDeposed) { // the next leader sends the markers
			s.o.Log.Error().Err(err).Msg("the coordinator epoch cannot be raised; transaction markers wait for it")
		}
		if wait.Sleep(s.ctx, maxBackoff) != nil {
			return
		}
	}
}

func (s *Sender) nextEpoch() (int32, error) {
	if s.o.RaiseEpoch != nil {
		return s.o.RaiseEpoch()
	}
	return s.coordinatorEpoch() + 1, nil
}
