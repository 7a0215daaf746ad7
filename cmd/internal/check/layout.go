package check

import (
	"context"
	"slices"
)

// layout tells which brokers need a sidecar.
type layout int

const (
	eachBroker         layout = iota // also a gateway, because all clients pass through kcoord
	coordinatorBrokers               // see package sidecars
	undecided                        // the set-up is unfinished, and could become either
)

const twoLayouts = "kcoord cannot tell which of two layouts you want. " +
	"For a sidecar beside each broker, give each broker a sidecar of the same quorum before clients connect, and set " + verificationKey + "=false. " +
	"For coordinator brokers, keep that setting true, and give sidecars only to brokers without user partitions, also on their inter-broker listener. " +
	"Then this check prints the next steps."

// verification returns the value of verificationKey that the layout needs, as a part of a sentence.
func (l layout) verification() string {
	switch l {
	case coordinatorBrokers:
		return "true"
	case undecided:
		return "false if each broker gets a sidecar, and true if only coordinator brokers do"
	}
	return "false"
}

// sidecars recognizes the layout, and checks which brokers have a sidecar.
func (c *checker) sidecars(ctx context.Context) {
	s := c.survey(ctx)
	switch {
	case s != nil && c.hasCoordinatorBrokers(s):
		c.layout, c.node = coordinatorBrokers, s.own.id
		c.coordinatorBrokers(ctx, s)
		return
	case s != nil && s.brokers.any(isDataBroker), s == nil && c.config.GatewayListen.Empty() && len(c.conn.Metadata.Brokers) > 1:
		c.layout = undecided
	}
	if c.layout == undecided && c.fronts == nil {
		c.add(Warn, "kcoord cannot tell which brokers have a sidecar, and whether all replicas of %s have one. This check needs a login at the upstream of a listener.", bothTopics)
	}
	for _, f := range c.fronts {
		c.advertised(ctx, f.Listener, f.brokers)
	}
	if s == nil {
		return
	}
	if down := s.brokers.where(isDown).where(hasInternalReplica); down != nil {
		c.add(Warn, "These brokers are down, so kcoord cannot tell whether they have a sidecar: %s. All replicas of %s need one. Run this check again when they are up.", down, bothTopics)
	}
}

// hasCoordinatorBrokers reports whether the cluster has coordinator brokers, or is on its way there. No setting names the
// layout. Each sign alone also occurs while each broker gets a sidecar, so it takes two. Kafka's defaults alone give two, which
// is enough only in an empty cluster.
func (c *checker) hasCoordinatorBrokers(s *survey) bool {
	with, others := s.brokers.where(hasSidecar), s.brokers.except(hasSidecar)
	hasOtherWithoutReplica := others.except(hasInternalReplica) != nil
	if !hasOtherWithoutReplica && !others.any(isDataBroker) {
		return false
	}
	areEmpty := !with.any(hasUserPartitions) && others.any(hasUserPartitions)
	areNew := areEmpty && !with.any(hasInternalReplica)
	haveTheTopics := with.any(hasInternalReplica) && hasOtherWithoutReplica && !others.where(isDataBroker).any(hasInternalReplica)
	listeners := s.own.listeners()
	_, servesBrokers := c.listenerAt(listeners.Advertised[listeners.InterBroker])
	signs := []bool{areEmpty, areNew, haveTheTopics, servesBrokers, s.own.settings[verificationKey] == "true", isCordoned(s.own)}
	isNew := !s.brokers.any(hasUserPartitions) && !s.brokers.any(hasInternalReplica)
	return (areEmpty || haveTheTopics || isCordoned(s.own) || isNew) && len(slices.DeleteFunc(signs, func(holds bool) bool { return !holds })) >= 2
}
