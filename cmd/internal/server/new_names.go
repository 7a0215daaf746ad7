package server

import (
	"errors"

	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

// errBrokersVerify keeps a gateway from taking new names. The brokers would refuse the records of a transactional id of kcoord, and
// an id of the brokers cannot commit offsets to a group of kcoord.
var errBrokersVerify = errors.New("the brokers keep new groups and transactional ids while one of them has " + sidecars.VerificationKey +
	"=true: set it to false once all producers connect through kcoord")

// followVerification applies errBrokersVerify while a broker behind a gateway verifies transactions.
func (s *server) followVerification() {
	var obstacle error
	if s.isGateway() && s.bypassedVerification() != "" {
		obstacle = errBrokersVerify
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case obstacle != nil && s.obstacle == nil:
		s.log.Info().Msg(obstacle.Error())
	case obstacle == nil && s.obstacle != nil:
		s.log.Info().Msgf("no broker has %s=true any more, so kcoord can take new groups and transactional ids", sidecars.VerificationKey)
	}
	s.obstacle = obstacle
	if node := s.nodes.open.Load(); node != nil {
		node.LeaveAllToBroker(obstacle)
	}
}
