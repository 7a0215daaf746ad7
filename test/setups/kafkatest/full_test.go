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
