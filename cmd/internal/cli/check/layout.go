package check

import (
	"context"
	"slices"
)

// layout tells which brokers need a sidecar.
type layout int

const (
	eachBroker         layout = iota // each broker has a sidecar; also used for a gateway, because all clients pass through kcoord
	coordinatorBrokers               // only the coordinator brokers have a sidecar; see package sidecars
	undecided                        // the set-up is unfinished, and could become either of the other two layouts
)

const twoLayouts = "kcoord cannot tell which of two layouts you want. " +
	"For a sidecar beside each broker, give each broker a sidecar of the same quorum before clients connect, and set " + verificationKey + "=false. " +
	"For coordinator brokers, keep that setting true, and give sidecars only to brokers without user partitions, also on their inter-broker listener. " +
	"Then this check prints the next steps."

// verification returns the value that the broker setting verificationKey must have in this layout. The result is worded for use
// in a sentence.
func (l layout) verification() string {
	switch l {
	case coordinatorBrokers:
		return "true"
	case undecided:
		return "false if each broker gets a sidecar, and true if only coordinator brokers do"
	}
	return "false"
}

// sidecars checks which brokers have a sidecar. It also sets c.layout, which tells whether all brokers need one or only the
// coordinator brokers.
func (c *checker) sidecars(ctx context.Context) {
	s := c.survey(ctx)
	switch {
	case s != nil && !c.allBrokersListed(s):
		c.layout, c.node = undecided, s.own.id
		return
	case s != nil && c.config.TakesPort && !c.servesBrokers(s.own):
		c.node = s.own.id
		c.movedBrokers(ctx, s)
		c.unservedListeners(s.own)
		c.downBrokers(s)
		return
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
	if without := s.brokers.where(isDataBroker).where(hasInternalReplica); without != nil && c.verifiesForBrokers(s.own) {
		level := Fail
		if leavesNewNames(c.config) { // new groups are still left to the brokers, so the operator may be in the middle of adding sidecars
			level = Warn
		}
		c.add(level, "These brokers have replicas of %s, but advertise no sidecar: %s. Each of them can coordinate groups in kcoord's place. Give them sidecars, and name those in their advertised.listeners. "+
			"If you have coordinator brokers instead, move the replicas there with %s.", bothTopics, without, PlaceTopics)
	}
	c.unservedListeners(s.own)
	c.downBrokers(s)
}

func (c *checker) downBrokers(s *survey) {
	if down := s.brokers.where(isDown).where(hasInternalReplica); down != nil {
		c.add(Warn, "These brokers are down, so kcoord cannot tell whether they have a sidecar: %s. All replicas of %s need one. Run this check again when they are up.", down, bothTopics)
	}
}

// verifiesForBrokers reports whether the other brokers send their requests to verify transactions to this sidecar. It is false if
// the sidecar is not running.
func (c *checker) verifiesForBrokers(own *broker) bool {
	return own.answer.isKcoord() && c.servesBrokers(own) && own.settings[verificationKey] == "true"
}

// servesBrokers reports whether this sidecar is in front of the inter-broker listener.
func (c *checker) servesBrokers(own *broker) bool {
	listeners := own.listeners()
	_, ok := c.listenerAt(listeners.Advertised[listeners.InterBroker])
	return ok
}

// hasCoordinatorBrokers reports whether the cluster has a few dedicated coordinator brokers, or is being set up that way. No
// setting says so, so the function looks for signs. The strong signs are where the partitions are placed, and that this sidecar's
// broker is cordoned. The weak signs are that the sidecar serves the inter-broker listener, and that the broker verifies
// transactions.
//
// It requires two signs, because a cluster in which all brokers are getting a sidecar can show any single one. At least one sign
// must be strong, because a broker with Kafka's defaults shows both weak signs. In a cluster without partitions, the two weak
// signs suffice, because there is no placement to judge.
func (c *checker) hasCoordinatorBrokers(s *survey) bool {
	with, others := s.brokers.where(hasSidecar), s.brokers.except(hasSidecar)
	hasOtherWithoutReplica := others.except(hasInternalReplica) != nil
	if !hasOtherWithoutReplica && !others.any(isDataBroker) {
		return false
	}
	areEmpty := !with.any(hasUserPartitions) && others.any(hasUserPartitions)
	areNew := areEmpty && !with.any(hasInternalReplica)
	haveTheTopics := with.any(hasInternalReplica) && hasOtherWithoutReplica && !others.where(isDataBroker).any(hasInternalReplica)
	strong := count(areEmpty, areNew, haveTheTopics, isCordoned(s.own))
	weak := count(c.servesBrokers(s.own), s.own.settings[verificationKey] == "true")
	isEmptyCluster := !s.brokers.any(hasUserPartitions) && !s.brokers.any(hasInternalReplica)
	return (strong > 0 || isEmptyCluster) && strong+weak >= 2
}

func count(signs ...bool) int {
	return len(slices.DeleteFunc(signs, func(holds bool) bool { return !holds }))
}
