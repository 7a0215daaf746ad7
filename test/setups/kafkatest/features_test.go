//go:build kafka

package kafkatest

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const featureTool = "org.apache.kafka.tools.FeatureCommand"

// TestKafkaFeatures runs Kafka's command line tool kafka-features against `kcoord dev`, which answers for its own records.
func TestKafkaFeatures(t *testing.T) {
	dev := rig.NewDev(t, nil)
	dev.Start()
	rig.Check(t, dev.CreateTopic("records"))
	f := features{t, dev.Address}
	f.downgradeAndUpgrade("records")
	// Change all features to those of a release, and back.
	f.succeeds("upgrade --release-version 4.4-IV2", `eligible.leader.replicas.version was upgraded to 1`)
	f.succeeds("downgrade --release-version 4.3-IV0", `metadata.version was downgraded to 30`)
	f.succeeds("upgrade --release-version 4.4-IV2", `metadata.version was upgraded to 33`)
	dev.Stop()
}

// features runs kafka-features against one kcoord.
type features struct {
	t  *testing.T
	at rig.Address
}

// downgradeAndUpgrade begins and ends at the newest metadata.version.
func (f features) downgradeAndUpgrade(topic string) {
	f.fails("downgrade --metadata 4.1", `crosses 4.2-IV0, 4.2-IV1, .* nothing that is stored would be lost.*--unsafe`)
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: topic, At: 5, LeaderEpoch: -1})
	rig.Check(f.t, kadm.NewClient(f.at.Franz(f.t)).CommitAllOffsets(f.t.Context(), "keeps-a-topic-id", offsets))
	finalized := func(level string) string {
		return `metadata.version .*SupportedMinVersion: 3.3-IV3 .*SupportedMaxVersion: 4.4-IV2 .*FinalizedVersionLevel: ` + level + ` .*Epoch: \d`
	}
	f.succeeds("describe", finalized("4.4-IV2"), `transaction.version .*FinalizedVersionLevel: [12]`)
	f.fails("upgrade --metadata 3.4", `Can't downgrade the version of this feature without setting the upgrade type`)
	f.fails("downgrade --metadata 3.4", `4.2-IV1, which are not backward compatible \(KIP-915\), and would lose data: OffsetCommitValue: 1 record of 1 group would lose topicId`)
	f.fails("downgrade --metadata 3.4 --dry-run", `Can not downgrade metadata.version to 8.*would lose topicId`)
	f.succeeds("downgrade --metadata 3.4 --unsafe --dry-run", `metadata.version can be downgraded to 8`)
	f.succeeds("describe", finalized("4.4-IV2"))
	f.succeeds("downgrade --metadata 3.4 --unsafe", `metadata.version was downgraded to 8`)
	f.succeeds("describe", finalized("3.4-IV0"))
	f.succeeds("upgrade --metadata 4.4", `metadata.version was upgraded to 33`)
	f.succeeds("describe", finalized("4.4-IV2"))
	f.succeeds("downgrade --metadata 4.3", `metadata.version was downgraded to 30`) // this downgrade loses nothing
	f.succeeds("upgrade --feature metadata.version=33 --feature group.version=1", `group.version was upgraded to 1`)
	f.succeeds("disable --feature streams.version", `streams.version was disabled`)
	f.succeeds("upgrade --feature streams.version=1 --feature share.version=2", `streams.version was upgraded to 1`)
}

func (f features) run(command string) (string, error) {
	return rig.Tool(f.t, featureTool, append([]string{"--bootstrap-server", string(f.at)}, strings.Fields(command)...)...)
}

func (f features) succeeds(command string, patterns ...string) {
	f.t.Helper()
	rig.Expect(f.t, outputOf(f.t)(f.run(command)), patterns...)
}

func (f features) fails(command, pattern string) {
	f.t.Helper()
	out, err := f.run(command)
	if err == nil {
		f.t.Errorf("kafka-features %s succeeded", command)
	}
	rig.Expect(f.t, out, pattern)
}
