package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/server/clientpath"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/wait"
)

// conditionTimeout is how long kcoord status waits for the list of brokers.
const conditionTimeout = 2 * time.Second

var errSlowBroker = fmt.Errorf("the broker has not responded within %s", conditionTimeout)

// conditionReader returns a function that describes this node for kcoord status. All calls of that function share a few
// connections to the brokers.
func (s *server) conditionReader() func(context.Context) *adminpb.NodeCondition {
	sender, disconnect := s.upstream.Sender()
	s.onClose(func(context.Context) error { disconnect(); return nil })
	return func(ctx context.Context) *adminpb.NodeCondition {
		c := &adminpb.NodeCondition{Setup: s.setup(), Problem: s.lastingProblem(ctx), CheckCommand: s.checkCommand}
		if since := s.problemSince.Load(); since != nil {
			c.ProblemMs = time.Since(*since).Milliseconds()
		}
		c.PortsAtBroker, c.FailedChecks = s.portsAtBroker(), s.failedChecks()
		if l := s.pendingListener(); l != nil && l.finding().BrokerHasPort {
			c.ReplicationPortAtBroker = l.address()
		}
		if err := s.portMistake(); err != nil {
			c.Mistake = err.Error()
		}
		if s.quorum != nil {
			c.NodeId = new(s.quorum.membership.NodeID)
		}
		if err := s.describeBrokers(ctx, sender, c); err != nil {
			c.BrokersUnknown = err.Error()
			if mayBeFull(err) {
				nameConnectionLimits(c, s.brokerSettings.Latest())
			}
		} else if c.PortsAtBroker == nil {
			s.describePath(ctx, c)
		}
		s.tryTakenPorts(ctx, c)
		if a := s.ownBroker.answer(); a.isDenied && a.Static == nil {
			c.NotVerified = append(c.NotVerified, "The settings of the running broker are not verified: kcoord's account needs DescribeConfigs on the cluster")
		}
		return c
	}
}

// lastingProblem is like s.problem, but does not report the short outage while the quorum changes its leader. If a node of a
// quorum has a problem, lastingProblem waits briefly for a leader and checks again.
func (s *server) lastingProblem(ctx context.Context) string {
	if problem := s.problem(); problem == "" || s.quorum == nil {
		return problem
	}
	s.quorum.AwaitLeader(ctx)
	return s.problem()
}

// timeProblems keeps problemSince up to date: the time since which the readiness check has reported a problem. It runs until ctx
// ends.
func (s *server) timeProblems(ctx context.Context) {
	for wait.Sleep(ctx, time.Second) == nil {
		if s.problem() == "" {
			s.problemSince.Store(nil)
		} else {
			s.problemSince.CompareAndSwap(nil, new(time.Now()))
		}
	}
}

// describePath adds to c whether clients can reach the coordinator. After a start or the broker's return, it waits briefly for
// the first result of package clientpath.
func (s *server) describePath(ctx context.Context, c *adminpb.NodeCondition) {
	ctx, cancel := context.WithTimeout(ctx, conditionTimeout/2)
	defer cancel()
	result := s.clientPath.Await(ctx)
	c.NotVerified, c.PathUnknown = slices.Clone(result.NotVerified), result.Unknown
	for _, f := range result.Faults {
		c.PathFaults = append(c.PathFaults, &adminpb.PathFault{Text: f.Text, Severe: f.IsSevere, Bypass: f.IsBypass})
	}
	if slices.ContainsFunc(result.Faults, func(f clientpath.Fault) bool { return f.IsUnanswered }) {
		nameConnectionLimits(c, s.brokerSettings.Latest())
	}
}

func (s *server) setup() string {
	switch {
	case s.isEmbedded:
		return "dev"
	case s.config.WatchesOnly:
		return "watch"
	case s.isGateway():
		return "gateway"
	}
	return "sidecar"
}

// describeBrokers adds the state of the brokers to c. It sends a new request, because the regular refresh needs some time to
// notice a frozen broker.
func (s *server) describeBrokers(ctx context.Context, sender cluster.Sender, c *adminpb.NodeCondition) error {
	if err := s.checkBroker(s.upstream); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, conditionTimeout)
	defer cancel()
	placement, err := sidecars.ReadPlacement(ctx, cluster.Broker(sender, cluster.AnyBroker))
	if err != nil && ctx.Err() != nil {
		return errSlowBroker
	}
	if err != nil {
		return err
	}
	c.Brokers = placement.Live
	c.MissingBrokers = slices.DeleteFunc(placement.Coordinators(), func(id int32) bool { return slices.Contains(placement.Live, id) })
	if facts := s.layout.Facts(); facts != nil {
		states := facts.States()
		c.BrokersWithoutSidecar, _ = facts.ReplicasWithoutSidecar(states)
		c.Sidecars = map[int32]string{}
		for broker, state := range states {
			c.Sidecars[broker] = string(state)
		}
		c.UnservedListeners = s.unservedListeners(facts)
	}
	if !s.isEmbedded {
		c.ClusterMetadataVersion = s.clusterVersion()
	}
	return nil
}
