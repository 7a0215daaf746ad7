package check

import (
	"cmp"
	"slices"

	"github.com/kcoord/kcoord/cmd/internal/cli/placement"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/metadataversion"
)

const cordonKey = placement.CordonKey

// cordons checks that the cordons keep other topics away from the brokers with a sidecar. Such topics work there, but a small
// broker may lack the disk space.
func (c *checker) cordons(s *survey) {
	cordoned := s.brokers.where(hasSidecar).where(isCordoned)
	if cordoned != nil && !c.obeysCordons() {
		c.add(Warn, "Below metadata.version 4.3, Kafka ignores %s, and can put new partitions on these brokers: %s. Upgrade, or give new topics a replica assignment without them.", cordonKey, cordoned)
	}
	if with := cordoned.where(hasUserPartitions); with != nil {
		c.add(Warn, "Some cordoned brokers (%s) have partitions of other topics, whose records pass through kcoord. Reassign them to brokers without a sidecar.", with)
	}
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
	return features.Level(c.conn.Versions, "metadata.version") >= metadataversion.V4_3_IV0.Level()
}
