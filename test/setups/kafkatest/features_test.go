//go:build kafka

package kafkatest

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const featureTool = "org.apache.kafka.tools.FeatureCommand"

// TestKafkaFeatures runs Kafka's command line tool kafka-features against a sidecar that answers for itself alone.
func TestKafkaFeatures(t *testing.T) {
	s := startSidecar(t)
	s.Settings["features.scope"] = "kcoord"
	s.CrashAndRestart()
	rig.Expect(t, s.Log(), "and not the cluster, because features.scope is kcoord")
	report, _ := rig.Run(t, "downgrade", "--to", "4.3", "--source", string(s.Address))
	rig.Expect(t, report, "does not reach the cluster")
	f := features{t, s.Address}
	f.downgradeAndUpgrade(s.broker.NewTopic())
	// KRaft's features are shown with the broker's levels, and cannot be changed through kcoord. The broker has a
	// metadata.version of its own.
	f.succeeds("describe", `kraft.version .*FinalizedVersionLevel: 1 `)
	f.fails("downgrade --feature eligible.leader.replicas.version=0", `KRaft manages this feature`)
	f.fails("downgrade --feature group.version=0 --feature streams.version=0", `The broker manages this feature`)
	f.succeeds("downgrade --unsafe --feature metadata.version=25", `metadata.version was downgraded to 25`)
	controller := s.broker.Settings["controller.quorum.bootstrap.servers"]
	rig.Expect(t, outputOf(t)(rig.Tool(t, featureTool, "--bootstrap-controller", controller, "describe")),
		`metadata.version .*FinalizedVersionLevel: 4.4-IV2`)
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
