package server

import (
	"regexp"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

var anyName = regexp.MustCompile("")

// brokerTxns returns the pattern of the new transactional ids that stay with the broker.
func (s *server) brokerTxns(c config.Config) *regexp.Regexp {
	if s.brokersVerify.Load() {
		return anyName
	}
	return c.BrokerTxns
}

// followVerification leaves all new transactional ids to the brokers while these verify transactions behind a gateway. They would
// refuse the records of an id that kcoord coordinates.
func (s *server) followVerification() {
	verifies := s.isGateway() && s.bypassedVerification() != ""
	if s.brokersVerify.Swap(verifies) == verifies {
		return
	}
	if verifies {
		s.log.Info().Msgf("new transactional ids stay with the brokers while a broker has %s=true", sidecars.VerificationKey)
	} else {
		s.log.Info().Msgf("no broker has %s=true any more, so kcoord can coordinate transactions", sidecars.VerificationKey)
	}
	s.mu.Lock() // openNode holds it while it configures a new node
	defer s.mu.Unlock()
	if node := s.nodes.open.Load(); node != nil {
		node.LeaveToBroker(s.current.BrokerGroups, s.brokerTxns(s.current))
	}
}
