package check

import (
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/sidecars"
)

// missingTopic explains how to create a topic with the settings that Kafka would give it.
func (c *checker) missingTopic(s *survey, topic string, isReady bool) Finding {
	f := Finding{Level: Fail, Text: fmt.Sprintf("%s does not exist, and Kafka would create it on the data brokers.", topic)}
	if !isReady {
		f.Text += notReady
		return f
	}
	targets, settings := s.brokers.where(hasSidecar).ids(), s.own.settings
	prefix, minISR, configs := "offsets.topic.", s.own.number(minISRKey), []string{"cleanup.policy=compact", "compression.type=producer"}
	if topic == sidecars.TransactionsTopic {
		prefix, minISR = "transaction.state.log.", s.own.number("transaction.state.log.min.isr")
		configs = []string{"cleanup.policy=compact", "compression.type=uncompressed", "unclean.leader.election.enable=false"}
	}
	partitions, factor := s.own.number(prefix+"num.partitions"), s.own.number(prefix+"replication.factor")
	if partitions < 1 || factor < 1 || minISR < 1 || settings[prefix+"segment.bytes"] == "" {
		f.Text += fmt.Sprintf(" The broker does not show its settings %s*, so kcoord cannot print the command. Create the topic on the coordinator brokers.", prefix)
		return f
	}
	configs = append(configs, "segment.bytes="+settings[prefix+"segment.bytes"])
	newFactor := advisedReplicas(factor, len(targets))
	if newFactor < factor {
		f.Text += shrinks(factor, newFactor)
	}
	if newFactor != factor && minISR > maxMinISR(newFactor) {
		f.Text += lowersMinISR(minISR, newFactor)
		configs = append(configs, minISRSetting(newFactor))
	} else if topic == sidecars.TransactionsTopic {
		configs = append(configs, fmt.Sprint(minISRKey, "=", minISR))
	}
	var assignment, flags []string
	for p := range partitions {
		assignment = append(assignment, strings.Join(numbers(spread(targets, p, newFactor)), ":"))
	}
	for _, setting := range configs {
		flags = append(flags, "--config", setting)
	}
	f.Text += " Create it on the coordinator brokers:"
	f.Command = c.tool("kafka-topics.sh", "--create --topic %s --replica-assignment %s %s", topic, strings.Join(assignment, ","), flags)
	return f
}
