package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/cmd/internal/cli/placement"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

// PlaceTopics is the command that findings recommend for moving the internal topics. The caller adds the sidecar's flags.
const PlaceTopics = "kcoord place-topics"

// placement checks that only coordinator brokers have replicas of the internal topics. It recommends the command PlaceTopics only
// if the sidecars are ready for these topics.
func (c *checker) placement(ctx context.Context, s *survey, isReady bool) {
	before, needsCommand := len(c.found), false
	for _, t := range s.topics {
		if c.replicas(ctx, s, t) {
			needsCommand = true
		}
	}
	if slices.ContainsFunc(c.found[before:], isFailure) && !leavesNewNames(c.config) {
		c.add(Warn, "Some clients can reach the brokers' own coordinators, so a new group could get two coordinators. "+
			"Set broker.groups=.* and broker.transactional.ids=.* in each kcoord until this check passes.")
	}
	coordinators := s.brokers.where(hasSidecar)
	if len(coordinators) > 2 && !c.hasFeature("eligible.leader.replicas.version", 1) {
		c.add(Warn, "If a broker outlives its sidecar by replica.lag.time.max.ms, its groups may wait until that broker returns. "+
			"To prevent that, upgrade Kafka's feature eligible.leader.replicas.version to 1.")
	}
	if c.cordon(coordinators) {
		needsCommand = true
	}
	switch {
	case needsCommand && isReady:
		c.add(Warn, "This command prepares the two topics and the coordinator brokers. Groups pause briefly if their partition moves. Without --yes, it first shows its plan:")
		c.addCommands(PlaceTopics)
	case needsCommand:
		c.add(Warn, "Fix the findings above about the sidecars and the listeners. Then this check prints the command that places the two topics.")
	}
}

func leavesNewNames(c config.Config) bool {
	name := randomName()
	return c.BrokerGroups != nil && c.BrokerGroups.MatchString(name) && c.BrokerTxns != nil && c.BrokerTxns.MatchString(name)
}

// replicas checks where the replicas of one internal topic are. It reports whether the operator must run PlaceTopics.
func (c *checker) replicas(ctx context.Context, s *survey, t internalTopic) bool {
	without := s.brokers.except(hasSidecar).where(func(b *broker) bool { return hasReplicaOn(t.replicas, b.id) })
	switch {
	case t.err != nil:
		advice := ""
		if errors.Is(t.err, kerr.TopicAuthorizationFailed) {
			advice = " Its account needs Describe on this topic."
		}
		c.add(Fail, "kcoord cannot tell whether all replicas of %s have a sidecar: %s.%s", t.name, ShortError(t.err), advice)
		return false
	case t.replicas == nil:
		c.add(Fail, "%s does not exist, and Kafka would create it on the data brokers.", t.name)
		return true
	case without != nil:
		c.add(Fail, "%s", withoutSidecar(t.name, without))
		return true
	}
	c.add(OK, "All replicas of %s have a sidecar.", t.name)
	coordinators := len(s.brokers.where(hasSidecar))
	factor := coordinators
	for _, replicas := range t.replicas {
		factor = min(factor, len(replicas))
	}
	if needed := placement.Factor(factor, coordinators); factor < needed {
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

func withoutSidecar(topic string, without brokers) string {
	var where []string
	if data := without.where(isDataBroker); data != nil {
		where = append(where, fmt.Sprintf("%s has replicas on brokers that advertise no sidecar: %s. If one of them has a sidecar, correct its advertised.listeners.", topic, data))
	}
	if unknown := without.except(isDataBroker); unknown != nil {
		where = append(where, fmt.Sprintf("%s has replicas on brokers that are down or do not respond: %s. kcoord cannot tell whether they have a sidecar, so start them.", topic, unknown))
	}
	loss := "with the mirror's older offsets"
	if topic == sidecars.TransactionsTopic {
		loss = "without kcoord's transactions"
	}
	return fmt.Sprintf("%s A broker without a sidecar can take over as the coordinator, %s.", strings.Join(where, " "), loss)
}

func hasReplicaOn(partitions map[int32][]int32, id int32) bool {
	for _, replicas := range partitions {
		if slices.Contains(replicas, id) {
			return true
		}
	}
	return false
}
