package check

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// coordinatorBrokers checks the layout in which only a few brokers have a sidecar.
func (c *checker) coordinatorBrokers(ctx context.Context, s *survey) {
	coordinators := s.brokers.where(hasSidecar)
	c.add(OK, "The cluster has coordinator brokers (%s). Only they need a sidecar.", coordinators)
	isReady := c.sidecarsAreReady(ctx, s)
	c.run(ctx, func(ctx context.Context) { c.placement(ctx, s, isReady) })
	c.userPartitions(s)
	c.verification(s.brokers.except(isDown))
	if both := coordinators.where(isController); both != nil {
		c.add(Warn, "These coordinator brokers are also controllers: %s. A coordinator broker is stopped when its sidecar stays down, "+
			"and the cluster then loses a controller. Use brokers with process.roles=broker.", both)
	}
}

// sidecarsAreReady reports whether the internal topics can move to the coordinator brokers. The sidecars must be fully set up
// first. Otherwise groups and transactions would stop working, or would have two coordinators.
func (c *checker) sidecarsAreReady(ctx context.Context, s *survey) bool {
	coordinators, before := s.brokers.where(hasSidecar), len(c.found)
	c.ownListeners(s.own)
	areRunning := c.sidecarsRun(s)
	c.markersThroughSidecars(ctx)
	c.oneQuorum(s.own, coordinators)
	c.allNodesFound(coordinators)
	c.sameListeners(s)
	c.brokerListeners(ctx, s)
	return areRunning && !slices.ContainsFunc(c.found[before:], isFailure)
}

func isController(b *broker) bool { return strings.Contains(b.settings["process.roles"], "controller") }

// ownListeners checks that the broker advertises each listener of this sidecar.
func (c *checker) ownListeners(own *broker) {
	for _, l := range c.config.Listeners {
		isAdvertised := slices.Contains(slices.Collect(maps.Values(own.listeners().Advertised)), advertisedBy(l))
		if i := slices.IndexFunc(c.fronts, func(f front) bool { return f.Name == l.Name }); i >= 0 {
			id, ok := c.fronts[i].own() // a match also shows that the upstream of l is the correct listener of the broker
			isAdvertised = ok && id == own.id
		} else if !hasSettings(own) {
			continue // brokerListeners reports that the broker's settings cannot be read
		}
		if isAdvertised {
			c.add(OK, "Broker %d advertises kcoord's address, %s.", own.id, advertisedBy(l))
		} else {
			c.add(Fail, "Broker %d does not advertise kcoord's listener %s. In the broker's advertised.listeners, give its listener on %s the address %s, and restart the broker.",
				own.id, l.Name, l.Upstream.Servers[0], advertisedBy(l))
		}
	}
}

// markersThroughSidecars calls markersThrough for each sidecar that runs.
func (c *checker) markersThroughSidecars(ctx context.Context) {
	for _, f := range c.fronts {
		for i, a := range f.probeAll(ctx) {
			if a.isKcoord() {
				c.markersThrough(ctx, f.Listener, addressOf(f.brokers[i]))
			}
		}
	}
}

// sidecarsRun reports whether every broker that may be a coordinator broker has a sidecar that can serve requests.
func (c *checker) sidecarsRun(s *survey) bool {
	if !s.own.answer.isKcoord() {
		c.add(Warn, "This sidecar does not respond at the addresses that broker %d advertises, so clients and brokers cannot reach that broker. Start it with kcoord serve.", s.own.id)
	}
	silent := s.brokers.where(isSilent)
	if silent != nil {
		c.add(Warn, "Nothing responds at the addresses of these brokers, so kcoord cannot tell whether they are coordinator brokers: %s. "+
			"Start their sidecars, or let this machine reach them.", silent)
	}
	if leaderless := s.brokers.where(lacksLeader); leaderless != nil {
		c.add(Warn, "The sidecars of these brokers reach no leader of their quorum: %s. %s", leaderless, toFindLeader)
	}
	return s.own.answer.isKcoord() && !s.brokers.any(lacksLeader) && silent.except(hasUserPartitions) == nil
}

func (c *checker) oneQuorum(own *broker, coordinators brokers) {
	if len(coordinators) == 1 {
		return
	}
	running := coordinators.where(func(b *broker) bool { return b.answer.isKcoord() })
	first := running[0].answer.instance
	switch {
	case !strings.HasPrefix(first, upstream.QuorumPrefix), running.any(func(b *broker) bool { return b.answer.instance != first }):
		c.add(Fail, notOneQuorum)
	case own.answer.isKcoord():
		c.add(OK, "The sidecars of the coordinator brokers are nodes of one quorum.")
	case c.config.Quorum.Listen == "":
		c.add(Fail, "The other sidecars are a quorum, but this one would run alone, with its own groups. Set quorum.listen, and format its data folder with their --cluster-id.")
	}
}

// allNodesFound reports a failure if fewer brokers advertise a sidecar than the quorum has nodes. Without this check,
// __consumer_offsets and __transaction_state would be reassigned to too few brokers.
func (c *checker) allNodesFound(coordinators brokers) {
	if nodes := max(len(c.config.Quorum.BootstrapServers), len(c.config.Quorum.Voters)); len(coordinators) < nodes {
		c.add(Fail, "kcoord's settings name %d nodes of its quorum, but only these brokers advertise a sidecar: %s. "+
			"Start the other coordinator brokers with their sidecars, and put the sidecars' addresses into their advertised.listeners.", nodes, coordinators)
	}
}

func (c *checker) userPartitions(s *survey) {
	if with := s.brokers.where(hasSidecar).where(hasUserPartitions); with != nil {
		var topics []string
		for _, b := range with {
			topics = append(topics, b.userTopics...)
		}
		slices.Sort(topics)
		c.add(Warn, "Some coordinator brokers (%s) have partitions of other topics: %s. Their records pass through kcoord, and stop with it. Reassign them to the data brokers.",
			with, firstNames(slices.Compact(topics)))
		return
	}
	const unknown = "kcoord cannot tell whether the coordinator brokers have user partitions"
	switch sees, err := DescribeTopics.cover(c.conn); {
	case s.topicsErr != nil:
		c.add(Warn, "%s: %s. Run this check again.", unknown, ShortError(s.topicsErr))
	case err != nil || !sees.HasDefault || sees.Exceptions != nil:
		c.add(Warn, "%s. This check needs Describe on all topics.", unknown)
	default:
		c.add(OK, "The coordinator brokers have no user partitions that kcoord's account sees.")
	}
}

// verification checks that all brokers verify transactional writes with the coordinator. kcoord relies on that, because it does
// not see the records that producers send to a broker without a sidecar.
func (c *checker) verification(live brokers) {
	known := live.where(hasSettings)
	off := known.where(func(b *broker) bool { return b.settings[verificationKey] == "false" })
	old := known.where(func(b *broker) bool { return b.settings[verificationKey] == "" })
	const risk = "so a late record can leave a hanging transaction"
	if off != nil {
		c.add(Warn, "%s is false on some brokers (%s), %s. With coordinator brokers, set it to true on all brokers.", verificationKey, off, risk)
	}
	if old != nil {
		c.add(Warn, "Some brokers (%s) cannot verify the partitions of transactions, %s. Upgrade them to Kafka 3.6 or later.", old, risk)
	}
	if unknown := live.except(hasSettings); unknown != nil {
		c.add(Warn, "kcoord cannot tell whether %s is true on some brokers (%s), because their settings cannot be read.", verificationKey, unknown)
	} else if off == nil && old == nil {
		c.add(OK, "%s is true on all brokers, as coordinator brokers need.", verificationKey)
	}
}
