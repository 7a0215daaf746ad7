package server

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/cmd/internal/server/clientpath"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/storage/quorum"
)

// checkReady returns why clients cannot be served yet, or nil. It fails as soon as the shutdown begins, so that load
// balancers stop sending clients.
func (s *server) checkReady() error {
	err := s.checkParts(s.checkBroker)
	switch q := s.quorum; {
	case err == nil, s.checkParts(s.checkBrokerUnlessAway) != nil, q != nil && !q.roles.hasLeader():
		return err
	case q != nil && q.isCutOff():
		return fmt.Errorf("%w, although another node of the quorum reaches a broker", err)
	}
	return outageError{err}
}

// isCutOff reports whether this node cannot reach a broker while another running voter can.
func (q *quorumNode) isCutOff() bool {
	s := q.replica.Status()
	silent := infoOf(s.Leader).Silent
	return !q.ownInfo().HasBroker && slices.ContainsFunc(s.Voters, func(v quorum.Member) bool {
		isRunning := v.Node == s.Leader.Node || silent != nil && !slices.Contains(silent, v.Node)
		return v.Node != q.membership.NodeID && isRunning && infoOf(v).HasBroker
	})
}

// outageError means that the brokers have stopped responding, and that nothing else is wrong with this node.
type outageError struct{ error }

// checkParts returns the first problem of the node. It uses the argument check to test the connections to the brokers.
func (s *server) checkParts(check func(*upstream.Broker) error) error {
	if !s.listening.Load() {
		return errors.New("kcoord does not accept clients")
	}
	if err := s.isolation.Check(); err != nil {
		return err
	}
	if err := s.checkDisk(); err != nil {
		return err
	}
	if err := cmp.Or(s.portMistake(), check(s.upstream)); err != nil {
		return err
	}
	for _, l := range s.clientListeners {
		if err := check(l.brokers); err != nil {
			return fmt.Errorf("listener %s: %w", l.Name, err)
		}
		if s.checkBroker(s.upstream) == nil && !l.socket.IsAccepting() && !l.finding().BrokerHasPort {
			return fmt.Errorf("listener %s has not opened its port again since the broker was down: if this lasts, see the log", l.Name)
		}
	}
	if s.quorum != nil {
		return s.quorum.checkReady()
	}
	if opened, total := s.nodes.opened(); opened < total {
		return fmt.Errorf("%d of %d shards are open", opened, total)
	}
	return nil
}

// checkBrokerUnlessAway is like checkBroker, but reports no error for a broker that responded earlier and has stopped responding.
// A broker that has never responded is still an error: the settings may be wrong, and a rolling restart must stop.
func (s *server) checkBrokerUnlessAway(b *upstream.Broker) error {
	err := s.checkBroker(b)
	select {
	case <-b.Ready():
		if isUnanswered(err) {
			return nil
		}
	default:
	}
	return err
}

var errBrokerAway = errors.New("the broker does not respond")

// isUnanswered reports whether a broker has given no answer, as opposed to a refusal. A closed connection counts as no answer,
// even during a TLS handshake or a login. A broker at its limit of connections closes them, and so does a proxy in front of a
// dead broker.
func isUnanswered(err error) bool {
	return errors.Is(err, errBrokerAway) || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

func (s *server) checkBroker(b *upstream.Broker) error {
	if login, ok := errors.AsType[*upstream.LoginError](b.Down()); ok {
		return fmt.Errorf("kcoord cannot log in to the broker: %w", s.config.Account.Spelling.Wrap(login))
	}
	select {
	case <-b.Ready():
	default:
		return errors.New("the broker has not responded yet")
	}
	err := b.Down()
	if err == nil || errors.Is(err, upstream.ErrOtherCluster) {
		return err
	}
	return errBrokerAway
}

// checkReady fails until the node has caught up with its quorum and, if it is meant to vote, has become a voter. This makes a
// rolling restart wait for the node.
func (q *quorumNode) checkReady() error {
	switch s := q.replica.Status(); {
	case s.SnapshotSize > 0:
		return fmt.Errorf("this node has received %d of the %d bytes of a snapshot", s.SnapshotReceived, s.SnapshotSize)
	case (!s.CaughtUp || !q.roles.hasBegun.Load()) && q.s.space.Usage().Level >= diskspace.Scarce:
		return errors.New("this node cannot catch up with its quorum, because its disk is full: free some space there")
	case !s.CaughtUp || !q.roles.hasBegun.Load():
		return errors.New("this node has not caught up with a leader of its quorum yet")
	case s.AwaitsVote && q.s.config.Quorum.AutoJoin:
		return errors.New("this node has not become a voter yet")
	case s.AwaitsVote:
		return fmt.Errorf("another disk of this node is still a voter: run kcoord quorum remove %[1]d, and then kcoord quorum add %[1]d", s.Self.Node)
	}
	return nil
}

// warning reports low disk space, a missing leader, or brokers that a gateway's clients cannot see. kcoord still counts as ready
// in these cases, because it can still forward requests. Forwarding would stop if a load balancer took kcoord out of service.
func (s *server) warning() string {
	space, other := s.spaceWarning(), s.reachWarning()
	if space != "" && other != "" {
		return other + ", and " + space
	}
	return space + other
}

// readinessWarning returns the result of s.warning, and the failed checks. Without these, it returns the first severe fault that the
// connection test of package clientpath has found. Such a fault does not fail the readiness check, because a load balancer could
// then hide the node permanently.
func (s *server) readinessWarning() string {
	warnings := []string{s.warning()}
	for _, f := range s.failedChecks() {
		if f.GetKind() != health.BrokerSettingsCheck { // that one fails the readiness check
			warnings = append(warnings, f.GetText())
		}
	}
	warning := strings.Join(slices.DeleteFunc(warnings, func(text string) bool { return text == "" }), ", and ")
	if ports := s.portsAtBroker(); ports != nil {
		return cmp.Or(warning, "clients bypass kcoord: the broker still has the port "+strings.Join(ports, " and "))
	}
	faults := s.clientPath.Latest().Faults
	i := slices.IndexFunc(faults, func(f clientpath.Fault) bool { return f.IsSevere })
	if warning != "" || i < 0 {
		return warning
	}
	return strings.Replace(faults[i].Text, "Clients", "clients", 1)
}

func (s *server) reachWarning() string {
	if s.quorum != nil && !s.quorum.roles.hasLeader() {
		return health.NoLeader
	}
	for _, l := range s.clientListeners {
		if l.Gateway == nil {
			continue
		}
		if hidden := l.Gateway.Hidden(s.upstream.Live()); len(hidden) > 0 {
			return fmt.Sprintf("clients cannot see brokers %v, because gateway.listen has no port for them (see the log)", hidden)
		}
	}
	if node := s.nodes.open.Load(); node != nil && s.config.WatchesOnly {
		if err := node.Watcher().Status().Problem; err != nil {
			return err.Error()
		}
	}
	return ""
}

// checkAlive is the liveness check. It returns an error if the broker behind this sidecar must stop. It blocks while a shard
// hangs.
func (s *server) checkAlive() error {
	s.awaitShards()
	<-s.isolation.Judged()
	return s.isolation.Check()
}

// awaitShards takes the lock of every shard, so it does not return while a shard hangs.
func (s *server) awaitShards() { s.nodes.opened() }
