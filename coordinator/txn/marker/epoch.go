package marker

import (
	"errors"
	"math"

	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// MaxFollowedEpoch limits how far the coordinator epoch jumps to overtake an epoch that the brokers have seen. Above this limit,
// it grows only in steps of one. So a tool that writes a marker with a very high epoch cannot use up all epochs.
const MaxFollowedEpoch = math.MaxInt32 - 1<<26

// maxLeap limits how far one call of overtake raises the coordinator epoch, and thus how far it can overshoot a partition's
// epoch.
const maxLeap = 1 << 24

// ExceedEpoch raises the coordinator epoch above seen, which is an epoch that a partition has seen. It does nothing if
// Options.RaiseEpochAbove is nil.
func (s *Sender) ExceedEpoch(seen int32) error {
	s.raising.Lock()
	defer s.raising.Unlock()
	if s.o.RaiseEpochAbove == nil || s.Epoch() > seen {
		return nil
	}
	epoch, err := s.o.RaiseEpochAbove(min(seen, MaxFollowedEpoch))
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.epoch = epoch
	return nil
}

// overtake raises the coordinator epoch after a partition has refused it as too low. Such a refusal has two possible causes. If
// this node is no longer the leader of its quorum, it cannot store a new epoch, and stays fenced. Otherwise the partition saw a
// higher epoch before kcoord was restored from a backup. The refusal does not say how high that epoch is, so overtake raises the
// epoch by leap. The caller doubles leap with each attempt.
func (s *Sender) overtake(refused, leap int32) {
	seen := refused
	if refused < MaxFollowedEpoch {
		seen += leap - 1
	}
	if err := s.ExceedEpoch(seen); err != nil {
		s.logRaise(err)
		_ = wait.Sleep(s.ctx, maxBackoff)
	}
}

func (s *Sender) logRaise(err error) {
	if !errors.Is(err, storage.ErrDeposed) { // a deposed leader logs nothing: the next leader sends the markers
		s.o.Log.Error().Err(err).Msg("the coordinator epoch cannot be raised; transaction markers wait for it")
	}
}

// Epoch returns the coordinator epoch of the next markers.
func (s *Sender) Epoch() int32 {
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
		if !logged {
			s.logRaise(err)
		}
		if wait.Sleep(s.ctx, maxBackoff) != nil {
			return
		}
	}
}

func (s *Sender) nextEpoch() (int32, error) {
	if s.o.RaiseEpochAbove != nil {
		return s.o.RaiseEpochAbove(0)
	}
	return s.Epoch() + 1, nil
}
