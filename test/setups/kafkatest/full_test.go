//go:build kafka && full

package kafkatest

import (
	"os/exec"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestJava3ExactlyOnce(t *testing.T) { testJavaExactlyOnce(t, olderClient(t, "3.9.1"), rig.Classic) }
func TestJava2ExactlyOnce(t *testing.T) { testJavaExactlyOnce(t, olderClient(t, "2.8.2"), rig.Classic) }

// Java's client 4.0 is the first with a stable consumer protocol.
func TestJava40ExactlyOnce(t *testing.T) {
	testJavaExactlyOnce(t, olderClient(t, "4.0.0"), rig.Consumer)
}

func TestLibrdkafkaZombie(t *testing.T) {
	python, err := rig.Python(rig.ConfluentKafka)
	rig.Check(t, err)
	testZombie(t, exec.CommandContext(t.Context(), python, "testdata/zombie.py"), `(?m)^moved: .*ILLEGAL_GENERATION`)
}

func olderClient(t *testing.T, version string) (classPath string) {
	classPath, err := rig.JavaClient(version)
	rig.Check(t, err)
	return classPath
}

// TestKafkaFeaturesOfDev runs Kafka's command line tool kafka-features against `kcoord dev`.
func TestKafkaFeaturesOfDev(t *testing.T) {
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
