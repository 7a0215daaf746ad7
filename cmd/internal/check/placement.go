package check

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/sidecars"
	"github.com/kcoord/kcoord/internal/shell"
)

// placement checks that only coordinator brokers have replicas of the internal topics. It prints commands only if the
// sidecars are ready for the topics. Their order matters, because Kafka assigns no replica to a cordoned broker.
func (c *checker) placement(ctx context.Context, s *survey, isReady bool) {
	var findings []Finding
	for _, t := range s.topics {
		switch {
		case t.err != nil:
			f := Finding{Level: Fail, Text: fmt.Sprintf("kcoord cannot tell whether all replicas of %s have a sidecar: %s.", t.name, ShortError(t.err))}
			if errors.Is(t.err, kerr.TopicAuthorizationFailed) {
				f.Text += " Its account needs Describe on this topic."
			}
			findings = append(findings, f)
		case t.replicas == nil:
			findings = append(findings, c.missingTopic(s, t.name, isReady))
		default:
			findings = append(findings, c.replicas(ctx, s, t, isReady))
		}
	}
	isPlaced := !slices.ContainsFunc(findings, func(f Finding) bool { return f.Level == Fail })
	assigns := slices.ContainsFunc(findings, func(f Finding) bool { return f.Command != "" })
	if !isPlaced && !leavesNewNames(c.config) {
		c.add(Warn, "Some clients can reach the brokers' own coordinators, so a new group could get two coordinators. "+
			"Set broker.groups=.* and broker.transactional.ids=.* in each kcoord until this check passes.")
	}
	coordinators := s.brokers.where(hasSidecar)
	if assigns {
		c.uncordon(coordinators)
	}
	c.found = append(c.found, findings...)
	c.cordon(coordinators, assigns, isReady)
}

func leavesNewNames(c config.Config) bool {
	name := randomName()
	return c.BrokerGroups != nil && c.BrokerGroups.MatchString(name) && c.BrokerTxns != nil && c.BrokerTxns.MatchString(name)
}

const notReady = " Fix the findings above about the sidecars. Then this check prints the commands."

const usualReplicas = 3 // Kafka's default for both topics

// replicas checks a topic that exists.
func (c *checker) replicas(ctx context.Context, s *survey, t internalTopic, isReady bool) Finding {
	targets := s.brokers.where(hasSidecar).ids()
	without := s.brokers.except(hasSidecar).where(func(b *broker) bool { return hasReplicaOn(t.replicas, b.id) })
	planned := c.afterReassignments(t)
	isSingle := func(replicas []int32) bool { return len(replicas) == 1 && len(targets) > 1 }
	f := Finding{Level: Fail, Text: withoutSidecar(t.name, without)}
	switch {
	case without == nil && !slices.ContainsFunc(slices.Collect(maps.Values(planned)), isSingle):
		return Finding{Level: OK, Text: fmt.Sprintf("All replicas of %s have a sidecar.", t.name)}
	case without == nil:
		f = Finding{Level: Warn, Text: t.name + " has partitions with a single replica, whose clients wait while that broker is down."}
	case !without.any(func(b *broker) bool { return hasReplicaOn(planned, b.id) }):
		f.Text += " A reassignment is moving these replicas. Run this check again when it has finished."
		return f
	}
	if !isReady {
		f.Text += notReady
		return f
	}
	var commands, changes []string
	factor, newFactor := 0, 0
	for _, p := range slices.Sorted(maps.Keys(planned)) {
		factor = max(factor, len(planned[p]))
		to := spread(targets, int(p), advisedReplicas(len(planned[p]), len(targets)))
		newFactor = max(newFactor, len(to))
		if !slices.Equal(to, planned[p]) {
			changes = append(changes, strconv.Itoa(int(p)), strings.Join(numbers(to), ","))
		}
	}
	if newFactor < factor {
		f.Text += shrinks(factor, newFactor)
	}
	if newFactor != factor { // Kafka caps the setting at the number of replicas, so more replicas can raise it
		switch has, err := c.minISR(ctx, t.name); {
		case err != nil:
			f.Text += fmt.Sprintf(" kcoord cannot read the topic's %s (%s). Make sure that it is at most %d.", minISRKey, ShortError(err), maxMinISR(newFactor))
		case has > maxMinISR(newFactor):
			f.Text += lowersMinISR(has, newFactor)
			commands = append(commands, c.tool("kafka-configs.sh", "--alter --entity-type topics --entity-name %s --add-config %s", t.name, minISRSetting(newFactor)))
		}
	}
	switch {
	case without == nil:
		f.Text += " Add replicas on the other coordinator brokers:"
	case without.except(isDataBroker) != nil:
		f.Text += " Only if none of these brokers is a coordinator broker, move the replicas:"
	default:
		f.Text += " Move the replicas to the coordinator brokers:"
	}
	// printf repeats its format for each partition. The JSON itself would fill a screen.
	file := "reassign" + strings.TrimPrefix(t.name, "_") + ".json"
	f.Command = strings.Join(append(commands,
		shell.Command(`printf %s %s | paste -sd, - | sed 's/.*/{"version":1,"partitions":[&]}/' > %s`,
			`{"topic":"`+t.name+`","partition":%s,"replicas":[%s]}\n`, changes, file),
		c.tool("kafka-reassign-partitions.sh", "--execute --additional --reassignment-json-file %s", file)), "\n")
	return f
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

// afterReassignments returns the replicas of a topic without those that Kafka is removing. If the broker does not
// tell, it returns all. A new reassignment then replaces the running one.
func (c *checker) afterReassignments(t internalTopic) map[int32][]int32 {
	planned := maps.Clone(t.replicas)
	if !c.conn.Serves(kmsg.ListPartitionReassignments) {
		return planned
	}
	resp, err := c.conn.Ask(&kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: int32(timeout.Milliseconds()), Topics: []kmsg.ListPartitionReassignmentsRequestTopic{
		{Topic: t.name, Partitions: slices.Sorted(maps.Keys(planned))},
	}})
	if err != nil {
		return planned
	}
	for _, topic := range resp.(*kmsg.ListPartitionReassignmentsResponse).Topics {
		for _, p := range topic.Partitions {
			planned[p.Partition] = slices.DeleteFunc(p.Replicas, func(id int32) bool { return slices.Contains(p.RemovingReplicas, id) })
		}
	}
	return planned
}

// spread returns at most factor replicas for a partition. The brokers take turns as the first one, which Kafka prefers
// as the leader.
func spread(targets []int32, partition, factor int) (replicas []int32) {
	for i := range min(factor, len(targets)) {
		replicas = append(replicas, targets[(partition+i)%len(targets)])
	}
	return replicas
}

const minISRKey = "min.insync.replicas"

// maxMinISR returns the highest min.insync.replicas with which one of several replicas can stop.
func maxMinISR(factor int) int { return max(1, factor-1) }

func minISRSetting(factor int) string { return fmt.Sprint(minISRKey, "=", maxMinISR(factor)) }

func shrinks(from, to int) string {
	return fmt.Sprintf(" Its replication factor must shrink from %d to %d, unless you first add coordinator brokers.", from, to)
}

func lowersMinISR(from, factor int) string {
	return fmt.Sprintf(" Its %s then drops from %d to %d.", minISRKey, from, maxMinISR(factor))
}

func (c *checker) minISR(ctx context.Context, topic string) (int, error) {
	configs, err := c.admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return 0, err
	}
	of, err := configs.On(topic, nil)
	if err = errors.Join(err, of.Err); err != nil {
		return 0, err
	}
	return strconv.Atoi(valuesOf(of)[minISRKey])
}

// tool returns a command for one of Kafka's tools. The format is that of shell.Command.
func (c *checker) tool(name, format string, values ...any) string {
	command := shell.Command(name+" --bootstrap-server %s ", c.conn.Addr)
	if c.config.Account.Protocol != config.Plaintext {
		command += "--command-config admin.properties "
	}
	return command + shell.Command(format, values...)
}

// advisedReplicas returns the number of replicas for a partition on the coordinator brokers. A single replica grows.
func advisedReplicas(replicas, brokers int) int {
	if replicas == 1 {
		replicas = usualReplicas
	}
	return min(replicas, brokers)
}
