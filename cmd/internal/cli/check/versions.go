package check

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// metadataOfKafka28 is the first version of Metadata that Kafka 2.8 added. A broker without this version is older than 2.8. The
// test also works through a sidecar, because a sidecar never announces a higher version than its broker does.
const metadataOfKafka28 = 10

// versions checks that the broker supports the requests that kcoord sends. It reports whether the other checks can run.
func (c *checker) versions() bool {
	metadata := max(0, cluster.MaxVersion(c.conn.Versions, kmsg.Metadata))
	if metadata < metadataOfKafka28 {
		c.add(Fail, "The broker is too old: it supports Metadata up to version %d, but kcoord needs version %d. Upgrade it to Kafka 2.8 or later.", metadata, metadataOfKafka28)
		return false
	}
	c.add(OK, "The broker's API versions are new enough (Metadata up to version %d).", metadata)
	for _, key := range []kmsg.Key{kmsg.InitProducerID, kmsg.WriteTxnMarkers} {
		if !c.conn.Serves(key) {
			c.add(Fail, "The broker does not serve %s, which kcoord needs for transactions. Use kcoord watch with this cluster.", key.Name())
		}
	}
	return true
}

// otherVersions finds brokers that a rolling upgrade has not reached yet.
func (c *checker) otherVersions(ctx context.Context) {
	if len(c.conn.Metadata.Brokers) == 1 {
		return
	}
	all, _ := c.admin.ApiVersions(ctx) // checker.differences reports the brokers that do not respond
	var old []int32
	for _, b := range all.Sorted() {
		if b.Err == nil && cluster.MaxVersion(b.Raw(), kmsg.Metadata) < metadataOfKafka28 {
			old = append(old, b.NodeID)
		}
	}
	if old != nil {
		c.add(Fail, "Some brokers (%s) are too old. Upgrade them to Kafka 2.8 or later.", firstNames(numbers(old)))
	}
}

// accessVersions checks that the broker is new enough for the requests with which kcoord tests a client's rights (see package
// access). It skips the check if kcoord would not test rights with these settings.
func (c *checker) accessVersions(context.Context) {
	authorizes := c.config.Authorize || (c.hasAuthorizer && c.config.AuthorizesIfNeeded())
	if authorizes && cluster.MaxVersion(c.conn.Versions, kmsg.UpdateFeatures) < 1 {
		c.add(Fail, "With TLS, SASL or an authorizer, kcoord asks the broker for the rights of clients, and this broker is too old for that. Upgrade it to Kafka 3.3 or later.")
	}
}

// protocolVersion checks the setting that lets a cluster with ZooKeeper act like an older release.
func (c *checker) protocolVersion(settings map[string]string) {
	const key = "inter.broker.protocol.version"
	var major, minor int
	if _, err := fmt.Sscanf(settings[key], "%d.%d", &major, &minor); err != nil || settings["process.roles"] != "" {
		return
	}
	if major < 2 || (major == 2 && minor < 8) {
		c.add(Warn, "The broker has %s=%s, so its topics have no ids, and a new topic could get the offsets of a deleted one. Raise this setting to 2.8 or later on all brokers.", key, settings[key])
	}
}
