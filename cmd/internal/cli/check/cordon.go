package check

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/cli/placement"
	"github.com/kcoord/kcoord/metadataversion"
)

const cordonKey = placement.CordonKey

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

// cordon checks that Kafka puts no new partitions on the coordinator brokers. It reports whether the operator must run
// PlaceTopics to cordon some of them.
func (c *checker) cordon(coordinators brokers) bool {
	const risk = "Kafka can put new partitions on the coordinator brokers, and their records would pass through kcoord"
	open, unknown := coordinators.where(hasSettings).except(isCordoned), coordinators.except(hasSettings)
	switch {
	case !c.obeysCordons():
		c.add(Warn, "%s. Below metadata.version 4.3, Kafka ignores %s. Upgrade, or give new topics a replica assignment without these brokers.", risk, cordonKey)
	case open != nil:
		c.add(Warn, "%s. Some are not cordoned (%s).", risk, open)
		return true
	case unknown != nil:
		c.add(Warn, "kcoord cannot tell whether some coordinator brokers (%s) are cordoned, because their settings cannot be read.", unknown)
	default:
		c.add(OK, "The coordinator brokers are cordoned, so they get no new partitions.")
	}
	return false
}
