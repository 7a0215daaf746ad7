//go:build kafka

package kafkatest

import (
	"os/exec"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestJavaZombie(t *testing.T) {
	testZombie(t, rig.Java(t.Context(), rig.Jars(t, rig.KafkaVersion), "testdata/Zombie.java"), `(?m)^moved: .*member epoch is stale`)
}

// testZombie runs a program with two members of a consumer group. It commits four transactions, and each writes its name:
//
//	moved      has the first member's old epoch, and offset 100 of a partition that the second member has taken over
//	kept       has the same epoch, and offset 1 of a partition that the first member still owns (KIP-1251)
//	left       has offset 200 of this partition, after the first member has left
//	successor  has the second member's epoch, and offset 2 of its partition
//
// The error of the first transaction depends on the version of TxnOffsetCommit. It must match refusal.
func testZombie(t *testing.T, program *exec.Cmd, refusal string) {
	s := startSidecar(t)
	input, output := s.newTopic("input"), s.newTopic("output")
	program.Args = append(program.Args, string(s.Address), input.Name, output.Name)
	process := rig.Background(t, "the zombie", program)
	rig.Await(t, "the zombie to exit", func() bool { return !process.Runs() })
	rig.Expect(t, process.Log(), refusal, `(?m)^left: .*(not aware of this member|UNKNOWN_MEMBER_ID)`)
	expectCommitted(t, output, "kept", "successor")
	rig.AwaitOffsets(t, s.Franz(t), "zombie", 1+2)
}
