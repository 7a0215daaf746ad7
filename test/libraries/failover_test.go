//go:build kafka && full

package libraries

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/rig"
)

func TestSidecar(t *testing.T) {
	libraries := runners(t)
	broker := rig.NewBrokers(t, 1, nil)[0]
	sidecar := rig.NewSidecar(broker, nil)
	broker.Start()
	sidecar.Start()
	runAll(t, libraries, sidecar.Address)
}

// TestFailover connects each job to a follower of three gateways. The leader is killed as soon as the job has a group.
func TestFailover(t *testing.T) {
	libraries := runners(t)
	broker := rig.StartBrokers(t, 1, nil)[0]
	for name, run := range libraries {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			quorum := rig.StartQuorum(broker.For(t), nil)
			follower := quorum.Others(quorum.Leader())[0]
			j := newJob(name, follower.Address)
			j.hasFailover = true
			result := run.start(t, j)
			rig.Await(t, "the job's group", func() bool {
				if len(result) > 0 {
					t.Fatalf("the job ended before the failover: %v", <-result)
				}
				groups, _ := follower.Admin("groups", "list")
				return strings.Contains(groups, name)
			})
			quorum.Leader().Kill()
			rig.Check(t, <-result)
		})
	}
}
