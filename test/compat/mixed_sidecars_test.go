//go:build kafka && full

package compat

import (
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestMixedSidecars upgrades a quorum of sidecars one node at a time. At each stage, the look-ups and the mirror of each
// leader must reach both brokers. The release has only its client id to pass a sidecar.
func TestMixedSidecars(t *testing.T) {
	const topic, partitions = "t", 2
	release := rig.BuildRelease(t, releaseWithoutWatch)
	brokers := rig.NewBrokers(t, partitions, rig.Settings{
		"inter.broker.listener.name": "PLAINTEXT", "offsets.topic.num.partitions": strconv.Itoa(partitions), "broker.session.timeout.ms": "60000",
	})
	c := rig.Sidecars(brokers, nil)
	brokers.Start()
	brokers[0].CreateTopic(topic, 1, 1)
	for _, n := range c.Nodes {
		n.Executable = release
	}
	c.Form()
	direct := kadm.NewClient(brokers[0].Direct.Franz(t))
	stage := 0
	checkEachLeader := func(clientID string) {
		for _, n := range c.Nodes {
			c.TransferTo(n)
			stage++
			client := kadm.NewClient(n.Franz(t, kgo.ClientID(clientID)))
			for i := range partitions { // consecutive names are in consecutive partitions
				group := fmt.Sprint("g-", stage, "-", i)
				rig.Retry(t, "a commit to "+group, func() error {
					return client.CommitAllOffsets(t.Context(), group, kadm.Offsets{topic: {0: {Topic: topic, At: 7, LeaderEpoch: -1}}})
				})
				c.Admin("groups", "describe", group) // fails for a group of the broker
				rig.Retry(t, "the mirror of "+group, func() error {
					if offsets, err := direct.FetchOffsets(t.Context(), group); offsets[topic][0].At != 7 {
						return errors.Join(err, fmt.Errorf("the broker has %v", offsets))
					}
					return nil
				})
			}
			client.Close()
		}
	}
	for i, upgraded := range c.Nodes {
		upgraded.Stop()
		upgraded.Executable = ""
		c.Start()
		c.AwaitReplication()
		if i < len(c.Nodes)-1 {
			checkEachLeader("client")
		} else {
			checkEachLeader(cluster.ClientID)
		}
	}
}
