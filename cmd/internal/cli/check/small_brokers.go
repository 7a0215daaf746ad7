package check

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/cli/placement"
	"github.com/kcoord/kcoord/metadataversion"
)

const cordonKey = placement.CordonKey

// smallBrokers returns the brokers with a sidecar that hold only the internal topics, or are cordoned. It returns nil unless some
// broker without a sidecar can take the other topics.
func (s *survey) smallBrokers() brokers {
	if !s.brokers.any(isDataBroker) {
		return nil
	}
	return s.brokers.where(hasSidecar).where(func(b *broker) bool { return isCordoned(b) || !hasUserPartitions(b) })
}

// smallBrokers checks that the given brokers stay free of other topics, and that the internal topics survive the loss of one.
func (c *checker) smallBrokers(ctx context.Context, s *survey, small brokers, isReady bool) {
	needsCommand := c.cordon(small)
	for _, t := range s.topics {
		needsCommand = c.replication(ctx, t, len(s.brokers.where(hasSidecar))) || needsCommand
	}
	if needsCommand && isReady {
		c.add(Warn, "This command prepares the two topics and their brokers. Groups pause briefly if their partition moves. Without --yes, it first shows its plan:")
		c.addCommands(PlaceTopics)
	}
	if len(small) > 2 && !c.hasFeature("eligible.leader.replicas.version", 1) {
		c.add(Warn, "If a broker outlives its sidecar by replica.lag.time.max.ms, its groups may wait until that broker returns. "+
			"To prevent that, upgrade Kafka's feature eligible.leader.replicas.version to 1.")
	}
	if both := small.where(func(b *broker) bool { return strings.Contains(b.settings["process.roles"], "controller") }); both != nil {
		c.add(Warn, "These brokers with a sidecar are also controllers: %s. A broker is stopped when its sidecar stays down, "+
			"and the cluster then loses a controller. Use brokers with process.roles=broker.", both)
	}
	c.userPartitions(s, small)
}

// replication checks the number of replicas of an internal topic. It reports whether the operator must run PlaceTopics.
func (c *checker) replication(ctx context.Context, t internalTopic, available int) bool {
	factor := available
	for _, replicas := range t.replicas {
		factor = min(factor, len(replicas))
	}
	if needed := placement.Factor(factor, available); factor < needed {
		c.add(Warn, "%s has partitions with fewer than %d replicas, whose clients may wait while one broker is down.", t.name, needed)
		return true
	}
	return c.minISR(ctx, t.name, factor)
}

// minISR checks a topic's min.insync.replicas. It reports whether the operator must run the command PlaceTopics.
func (c *checker) minISR(ctx context.Context, topic string, factor int) bool {
	has, err := placement.ReadMinISR(ctx, c.client, topic)
	needed := placement.MinISR(has, factor)
	switch {
	case err != nil:
		c.add(Warn, "kcoord cannot tell whether %s has %s=%d: %s. This check needs DescribeConfigs on the topic.", topic, placement.MinISRKey, needed, ShortError(err))
		return false
	case has < needed:
		c.add(Warn, "%s has %s=%d, but needs %d. Otherwise a broker that outlives its sidecar can leave partitions without a leader.", topic, placement.MinISRKey, has, needed)
	case has > needed:
		c.add(Warn, "%s has %s=%d, but needs %d. Otherwise it accepts no writes while one broker is down.", topic, placement.MinISRKey, has, needed)
	}
	return has != needed
}

func (c *checker) userPartitions(s *survey, small brokers) {
	if with := small.where(hasUserPartitions); with != nil {
		var topics []string
		for _, b := range with {
			topics = append(topics, b.userTopics...)
		}
		slices.Sort(topics)
		c.add(Warn, "Some cordoned brokers (%s) have partitions of other topics: %s. Their records pass through kcoord. Reassign them to brokers without a sidecar.",
			with, firstNames(slices.Compact(topics)))
		return
	}
	const unknown = "kcoord cannot tell whether the brokers with a sidecar have partitions of other topics"
	switch sees, err := DescribeTopics.cover(c.conn); {
	case s.topicsErr != nil:
		c.add(Warn, "%s: %s. Run this check again.", unknown, ShortError(s.topicsErr))
	case err != nil || !sees.HasDefault || sees.Exceptions != nil:
		c.add(Warn, "%s. This check needs Describe on all topics.", unknown)
	default:
		c.add(OK, "These brokers have no partitions of other topics: %s.", small)
	}
}

// cordon checks that Kafka puts no new partitions on the small brokers. It reports whether the operator must run PlaceTopics to
// cordon some of them.
func (c *checker) cordon(small brokers) bool {
	const risk = "Kafka can put new partitions on the brokers with a sidecar, and their records would pass through kcoord"
	open := small.where(hasSettings).except(isCordoned)
	switch {
	case !c.obeysCordons():
		c.add(Warn, "%s. Below metadata.version 4.3, Kafka ignores %s. Upgrade, or give new topics a replica assignment without these brokers.", risk, cordonKey)
	case open != nil:
		c.add(Warn, "%s. Some are not cordoned (%s).", risk, open)
		return true
	case small.except(hasSettings) == nil: // brokerListeners reports unknown settings
		c.add(OK, "These brokers are cordoned, so they get no new partitions: %s.", small)
	}
	return false
}

// isCordoned reports whether all log directories of a broker are cordoned.
func isCordoned(b *broker) bool {
	cordoned := splitList(b.settings[cordonKey])
	isOpen := func(dir string) bool { return !slices.Contains(cordoned, dir) }
	return slices.Contains(cordoned, "*") || cordoned != nil && !slices.ContainsFunc(splitList(cmp.Or(b.settings["log.dirs"], b.settings["log.dir"])), isOpen)
}

// obeysCordons reports whether the controller supports cordoned log directories. If it does not, a broker accepts the setting,
// but it has no effect.
func (c *checker) obeysCordons() bool {
	return c.hasFeature("metadata.version", metadataversion.V4_3_IV0.Level())
}

func (c *checker) hasFeature(name string, level int16) bool {
	return slices.ContainsFunc(c.conn.Versions.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == name && f.MaxVersionLevel >= level
	})
}
