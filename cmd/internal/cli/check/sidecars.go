package check

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// PlaceTopics is the command that findings recommend for moving the internal topics. The caller adds the sidecar's flags.
const PlaceTopics = "kcoord place-topics"

// sidecars checks the one condition for a cluster with sidecars: each broker with a replica of the two internal topics has a
// sidecar on all its listeners.
func (c *checker) sidecars(ctx context.Context) {
	s := c.survey(ctx)
	if s == nil {
		c.unadvertised(ctx)
		return
	}
	c.node = s.own.id
	if !c.allBrokersListed(s) {
		return
	}
	isReady := c.checkSidecars(ctx, s) == nil
	if c.replicas(s, isReady) {
		c.unverifiedWrites(s)
	}
	c.cordons(s)
}

// checkSidecars checks the existing sidecars. It returns an error unless the internal topics can move to their brokers. If the
// topics moved earlier, groups and transactions would stop working, or would have two coordinators.
func (c *checker) checkSidecars(ctx context.Context, s *survey) error {
	with, before := s.brokers.where(hasSidecar), len(c.found)
	c.ownListeners(s.own)
	c.sidecarsRun(s)
	c.markersThroughSidecars(ctx)
	c.oneQuorum(s.own, with)
	c.sameListeners(s)
	c.brokerListeners(ctx, s)

	failure := slices.IndexFunc(c.found[before:], isFailure)
	switch nodes := max(len(c.config.Quorum.BootstrapServers), len(c.config.Quorum.Voters)); {
	case failure >= 0:
		return errors.New(c.found[before+failure].Text)
	case c.obstacles != nil:
		return errors.New(c.obstacles[0])
	case !hasSidecar(s.own):
		return fmt.Errorf("broker %d still has its ports: restart it", s.own.id)
	case len(with) < nodes:
		return fmt.Errorf("kcoord's settings name %d nodes of its quorum, but only these brokers are behind a sidecar: %s; start or restart the others", nodes, with)
	}
	return nil
}

// replicas reports whether no broker without a sidecar is known to have a replica of the internal topics, or may get one when
// Kafka creates them.
func (c *checker) replicas(s *survey, isReady bool) bool {
	needed, o := s.brokers.where(s.needsSidecar), max(c.groupsOwner, c.txnsOwner)
	without, unknown := needed.where(isDataBroker), needed.except(hasSidecar).except(isDataBroker)
	if unknown != nil {
		c.mayBypassVerification = true
		c.add(Warn, "These brokers are down or do not respond, so kcoord cannot tell whether they have a sidecar: %s. All replicas of %s need one. Start them and their sidecars.", unknown, bothTopics)
	}
	if without == nil {
		if unknown == nil {
			c.add(OK, "All replicas of %s have a sidecar.", bothTopics)
		}
		return true
	}
	fact := fmt.Sprintf("These brokers have replicas of %s, but are not behind a sidecar: %s.", bothTopics, without)
	for _, t := range s.topics {
		switch {
		case t.err != nil:
			advice := ""
			if errors.Is(t.err, kerr.TopicAuthorizationFailed) {
				advice = " Its account needs Describe on this topic."
			}
			c.addGap(o, Warn, "kcoord cannot tell whether all replicas of %s have a sidecar: %s.%s", t.name, ShortError(t.err), advice)
			return false
		case t.replicas == nil && without.except(hasInternalReplica) != nil:
			fact = fmt.Sprintf("%s does not exist, and Kafka may create it on brokers that are not behind a sidecar: %s.", t.name, without)
		}
	}
	risk, cure := "They can coordinate in kcoord's place, with older offsets and without its transactions.", "Give them sidecars, and name those in their advertised.listeners."
	if o == onlyBrokers {
		risk = "So kcoord cannot coordinate yet."
	}
	if c.config.TakesPort {
		cure = "Run kcoord init on their machines, and then restart one broker at a time."
	}
	if !isReady {
		c.addGap(o, OK, "%s %s %s For sidecars on new brokers, start those instead, and run %s.", fact, risk, cure, PlaceTopics)
		return false
	}
	c.addGap(o, OK, "%s %s %s Or put the two topics on the brokers that have a sidecar (%s).", fact, risk, cure, s.brokers.where(hasSidecar))
	c.addCommands(PlaceTopics)
	return false
}

// ownListeners checks that the broker advertises each listener of this sidecar.
func (c *checker) ownListeners(own *broker) {
	for _, l := range c.config.Listeners {
		isAdvertised := slices.Contains(slices.Collect(maps.Values(own.listeners().Advertised)), advertisedBy(l))
		if i := slices.IndexFunc(c.fronts, func(f front) bool { return f.Name == l.Name }); i >= 0 {
			id, ok := c.fronts[i].own() // a match also shows that the upstream of l is the correct listener of the broker
			isAdvertised = ok && id == own.id
		} else if !hasSettings(own) || c.hasNotMoved(l) { // an unmoved broker may leave out its host
			continue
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
		if len(f.brokers) == 1 || !c.isAccountsListener(f.Listener) {
			continue
		}
		for i, a := range f.probeAll(ctx) {
			if a.isKcoord() {
				c.markersThrough(ctx, f.Listener, addressOf(f.brokers[i]))
			}
		}
	}
}

// sidecarsRun checks that the sidecars can serve requests.
func (c *checker) sidecarsRun(s *survey) {
	if hasSidecar(s.own) && !s.own.answer.isKcoord() {
		c.addObstacle(Warn, "This sidecar does not respond at the addresses that broker %d advertises, so clients and brokers cannot reach that broker. Start kcoord.", s.own.id)
	}
	// The function replicas reports the silent brokers that need a sidecar now. These may be new brokers that are to get the topics.
	if silent := s.brokers.where(isSilent).except(hasUserPartitions).except(hasInternalReplica); silent != nil {
		c.addObstacle(Warn, "Nothing responds at the addresses of these brokers, so kcoord cannot tell whether they have a sidecar: %s. Start their sidecars, or let this machine reach them.", silent)
	}
	if leaderless := s.brokers.where(lacksLeader); leaderless != nil {
		c.addObstacle(Warn, "The sidecars of these brokers reach no leader of their quorum: %s. %s", leaderless, toFindLeader)
	}
}

func (c *checker) oneQuorum(own *broker, with brokers) {
	running := with.where(func(b *broker) bool { return b.answer.isKcoord() })
	if running.except(func(b *broker) bool { return b == own }) == nil {
		return
	}
	first := running[0].answer.instance
	switch {
	case !strings.HasPrefix(first, upstream.QuorumPrefix), running.any(func(b *broker) bool { return b.answer.instance != first }):
		c.add(Fail, "The sidecars of the brokers are not nodes of one quorum, so each has its own groups. "+
			"Keep their data folders, give their groups and transactional ids back to the brokers, and then form one quorum with one --cluster-id.")
	case own.answer.isKcoord() || c.config.Quorum.Listen != "":
		c.add(OK, "The sidecars of these brokers are nodes of one quorum: %s.", running)
	default:
		c.add(Fail, "The other sidecars are a quorum, but this one would run alone, with its own groups. Set quorum.listen, and format its data folder with their --cluster-id.")
	}
}
