package server

import (
	"cmp"
	"slices"

	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

// readReplicationName looks up the brokers' listener for replication in the broker's file.
func (s *server) readReplicationName() {
	file, _ := s.config.ReadBrokersFile() // clearPort reports a file that cannot be read
	s.replicationInFile = sidecars.ListenersOf(file.Values).InterBroker
}

// replicationName returns the name of the listener on which the brokers reach each other, or "" if it is unknown.
func (s *server) replicationName() string {
	c, _ := s.upstream.Cluster()
	return cmp.Or(sidecars.ListenersOf(s.brokerSettings.Latest().Values[c.NodeID]).InterBroker, s.replicationInFile)
}

// replicationPort returns the shared port for replication, if the sidecar has it besides the listener of its own account.
// Otherwise it returns nil.
func (s *server) replicationPort() *clientListener {
	if !s.config.TakesPort {
		return nil
	}
	name := s.replicationName()
	main, isKnown := account.SharedListener(s.config)
	if !isKnown {
		main = s.config.Listeners[0]
	}
	if i := slices.IndexFunc(s.clientListeners, func(l *clientListener) bool { return l.Name == name }); i >= 0 && name != main.Name {
		return s.clientListeners[i]
	}
	return nil
}

// pendingListener returns the replicationPort until the broker gives it up, and otherwise nil. A sidecar may have the other ports
// for weeks before its broker restarts. Until then it acts, and describes itself to its quorum, as if it lacked this listener.
func (s *server) pendingListener() *clientListener {
	if l := s.replicationPort(); l != nil && l.shared.isUnmoved.Load() {
		return l
	}
	return nil
}

// activeListeners returns the listeners without the pendingListener.
func (s *server) activeListeners() []*clientListener {
	pending := s.pendingListener()
	return slices.DeleteFunc(slices.Clone(s.clientListeners), func(l *clientListener) bool { return l == pending })
}
