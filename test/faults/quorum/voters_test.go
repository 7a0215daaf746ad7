//go:build !kafka

package quorum

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// One voter is dead. RemoveRaftVoter, as from kafka-metadata-quorum, names the healthy follower.
func TestRemoveLiveVoter(t *testing.T) {
	t.Parallel()
	c, topic := startWithOffset(t, nil)
	followers := c.Others(c.Leader())
	dead, live := followers[0], followers[1]
	dead.LoseDisk()

	resp, err := rig.Ask[*kmsg.RemoveRaftVoterResponse](c.Leader().QuorumPort(), &kmsg.RemoveRaftVoterRequest{
		VoterID: int32(live.ID), VoterDirectoryID: c.Voters()[live.ID].ReplicaDirectoryID,
	})
	rig.Check(t, err)
	if resp.ErrorCode == 0 {
		t.Fatal("the leader has removed the voter")
	}
	c.Commit(group, topic, 1001)
	if _, votes := c.Voters()[live.ID]; !votes {
		t.Errorf("%s is no longer a voter", live)
	}
}

// After a stop of all nodes, the first one is not ready without a second one. So Kubernetes must start all pods at
// once, and must not restart the first one while it waits.
func TestOrderedStart(t *testing.T) {
	t.Parallel()
	c, topic := startWithOffset(t, nil)
	c.Kill()
	first := c.Nodes[0]
	first.Start()
	rig.Check(t, first.Probe("/livez"))
	rig.Retry(t, "the node to forward a request", func() error { return first.CreateTopic("other") })
	c.Start()
	expectOffset(t, c, topic, 1000)
}
