//go:build kafka && full

package ecosystem

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestMirrorMaker mirrors a topic and a group's offset between two clusters, each with its own kcoord. Both kcoords are
// killed. Each record must arrive once, and the group must continue in the target where it stopped in the source.
func TestMirrorMaker(t *testing.T) {
	const perStep, group, topic, mirrored = 500, "billing", "orders", "source.orders"
	source, target := startCluster(t, "AAAAAAAAAAAAAAAAAAAAAg"), startCluster(t, "AAAAAAAAAAAAAAAAAAAAAw")
	source.broker.CreateTopic(topic, 1, 1)
	source.produce(topic, 1, numbers(0, perStep))
	rig.Alone(source.kcoord).Commit(group, topic, 0)

	settings := rig.Settings{
		"clusters": "source,target", "source.bootstrap.servers": source.address, "target.bootstrap.servers": target.address,
		"source->target.enabled": "true", "topics": topic, "emit.heartbeats.enabled": "false",
		"target.exactly.once.source.support": "enabled", "dedicated.mode.enable.internal.rest": "true",
		"listeners": "http://" + freeport.Address(), "plugin.discovery": "service_load",

		"sync.group.offsets.enabled": "true", "sync.group.offsets.interval.seconds": "1", "emit.checkpoints.interval.seconds": "1",
		"offset.lag.max":            "0", // translates the newest offset exactly
		"offset.storage.partitions": "1", "status.storage.partitions": "1",
	}
	for _, prefix := range []string{"", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.", "config.storage.", "offset.storage.", "status.storage."} {
		settings[prefix+"replication.factor"] = "1"
	}
	rig.Background(t, "MirrorMaker", rig.Java(t.Context(), connectJars(t), "org.apache.kafka.connect.mirror.MirrorMaker", rig.WriteProperties(t, settings)))
	copies := target.newReader(mirrored)
	expectValues(t, "the target", copies.await(perStep), numbers(0, perStep))

	source.kcoord.CrashAndRestart()
	target.kcoord.CrashAndRestart()
	source.produce(topic, 1, numbers(perStep, 2*perStep))
	expectValues(t, "the target", copies.await(2*perStep), numbers(0, 2*perStep))

	// Transaction markers take up offsets in the target, so the group's offset must be translated.
	rig.Alone(source.kcoord).Commit(group, topic, 2*perStep)
	rig.Retry(t, "the translated offset", func() error {
		offset, err := target.kcoord.Offset(group, mirrored)
		if want := copies.records[2*perStep-1].Offset + 1; err == nil && offset != want {
			return fmt.Errorf("it is %d, not %d", offset, want)
		}
		return err
	})
	source.produce(topic, 1, numbers(2*perStep, 3*perStep))
	expectValues(t, "the group in the target", target.newReader(mirrored, kgo.ConsumerGroup(group)).await(perStep), numbers(2*perStep, 3*perStep))
	expectValues(t, "the target", copies.await(3*perStep), numbers(0, 3*perStep))

	target.awaitGroup("source-mm2", "connect", 1)
	target.expectInKcoord(group, "source-mm2-MirrorSourceConnector-0")
	source.expectInKcoord(group, "")
}
