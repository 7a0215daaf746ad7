package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/metadataversion"
)

const cordonKey = "cordoned.log.dirs"

// isCordoned reports whether all log directories of a broker are cordoned.
func isCordoned(b *broker) bool {
	cordoned := splitList(b.settings[cordonKey])
	isOpen := func(dir string) bool { return !slices.Contains(cordoned, dir) }
	return slices.Contains(cordoned, "*") || cordoned != nil && !slices.ContainsFunc(splitList(cmp.Or(b.settings["log.dirs"], b.settings["log.dir"])), isOpen)
}

// obeysCordons reports whether the controller knows cordons. Otherwise a broker accepts the setting without any effect.
func (c *checker) obeysCordons() bool {
	return slices.ContainsFunc(c.conn.Versions.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "metadata.version" && f.MaxVersionLevel >= metadataversion.V4_3_IV0.Level()
	})
}

// uncordon explains how to let the coordinator brokers accept replicas.
func (c *checker) uncordon(coordinators brokers) {
	cordoned := coordinators.where(isCordoned)
	if cordoned == nil || !c.obeysCordons() {
		return
	}
	c.add(Warn, "Kafka assigns no replica to a cordoned broker, so first lift the cordon of these coordinator brokers: %s. "+
		"The controller learns of it with their next heartbeat. If it still refuses one of the next commands, repeat that command.", cordoned)
	// An empty value also overrides a cordon in server.properties, which --delete-config would leave in force.
	twoHeartbeats := 2*cordoned[0].number("broker.heartbeat.interval.ms")/1000 + 1
	c.addCommands(append(c.setCordons(cordoned, ""), fmt.Sprint("sleep ", twoHeartbeats))...)
}

// cordon checks that new partitions stay away from the coordinator brokers. The argument followsUncordon is true if the
// earlier findings have lifted the cordons.
func (c *checker) cordon(coordinators brokers, followsUncordon, isReady bool) {
	const risk = "Kafka can put new partitions on the coordinator brokers, and their records would pass through kcoord"
	open := coordinators.where(hasSettings).except(isCordoned)
	switch unknown := coordinators.except(hasSettings); {
	case !c.obeysCordons():
		c.add(Warn, "%s. Below metadata.version 4.3, Kafka ignores %s. Upgrade, or give new topics a replica assignment without these brokers.", risk, cordonKey)
	case followsUncordon:
		c.add(Warn, "Without a cordon, %s. So cordon them after the commands above have succeeded:", risk)
		c.addCommands(c.setCordons(coordinators, "*")...)
	case open != nil && isReady:
		c.add(Warn, "%s. Cordon those that accept partitions (%s):", risk, open)
		c.addCommands(c.setCordons(open, "*")...)
	case open != nil:
		c.add(Warn, "%s. Some are not cordoned (%s).%s", risk, open, notReady)
	case unknown != nil:
		c.add(Warn, "kcoord cannot tell whether some coordinator brokers (%s) are cordoned, because their settings cannot be read.", unknown)
	default:
		c.add(OK, "The coordinator brokers are cordoned, so they get no new partitions.")
	}
}

func (c *checker) setCordons(all brokers, dirs string) (commands []string) {
	for _, b := range all {
		commands = append(commands, c.tool("kafka-configs.sh", "--alter --entity-type brokers --entity-name %s --add-config %s", b.id, cordonKey+"="+dirs))
	}
	return commands
}
