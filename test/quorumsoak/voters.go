//go:build linux

package main

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/rawclient"
)

func (c *cluster) format(n *node, flags ...string) {
	c.run(append([]string{
		c.kcoord, "storage", "format", "--data", n.data, "--cluster-id=" + c.id, "--set", fmt.Sprint("quorum.node.id=", n.id),
	}, flags...)...)
}

// startQuorum formats the folders of the first voters unless they are formatted, and starts the voters.
func (c *cluster) startQuorum() {
	var initial []string
	for _, n := range c.voters {
		initial = append(initial, fmt.Sprintf("%d@%s:%s", n.id, n.address(quorumPort), c.run(c.kcoord, "storage", "random-uuid")))
	}
	for _, n := range c.voters {
		c.format(n, "--initial-controllers", strings.Join(initial, ","), "--ignore-formatted")
	}
	c.start(c.voters...)
	c.awaitHealthy()
}

// describe sends DescribeQuorum to a node. It fails unless the node leads.
func (c *cluster) describe(n *node) (state kmsg.DescribeQuorumResponseTopicPartition, err error) {
	nc, err := net.DialTimeout("tcp", n.address(quorumPort), waitLimit)
	if err != nil {
		return state, err
	}
	defer nc.Close()
	if c.tls != nil {
		nc = tls.Client(nc, c.tls)
	}
	resp, err := rawclient.Do(rawclient.New(nc), &kmsg.DescribeQuorumRequest{Version: 2, Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
	}}, kmsg.NewPtrDescribeQuorumResponse())
	if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil {
		return state, err
	}
	state = resp.Topics[0].Partitions[0]
	return state, kerr.ErrorForCode(state.ErrorCode)
}

// findLeader asks all voters for the state of the quorum.
func (c *cluster) findLeader() (leader *node, state kmsg.DescribeQuorumResponseTopicPartition, err error) {
	for _, leader = range c.voters {
		if state, err = c.describe(leader); err == nil {
			break
		}
	}
	return leader, state, err
}

// awaitHealthy waits until all voters have the entries that were committed before the call, and returns the leader.
func (c *cluster) awaitHealthy() *node {
	leader, committed := c.voters[0], int64(0)
	c.await("all voters to catch up", func() error {
		n, state, err := c.findLeader()
		if err != nil {
			return err
		}
		if leader = n; committed <= 0 {
			committed = state.HighWatermark
		}
		for _, v := range state.CurrentVoters {
			if committed <= 0 || v.LogEndOffset < committed {
				return fmt.Errorf("node%d has %d of %d entries", v.ReplicaID, v.LogEndOffset, committed)
			}
		}
		return nil
	})
	return leader
}

// changeVoter repeats `kcoord quorum add` or `remove` until the leader reports the change. A command that fails during
// an election can still have had its effect.
func (c *cluster) changeVoter(verb string, n *node) {
	c.await(fmt.Sprint("quorum ", verb, " ", n.id), func() error {
		commandErr := c.administer(c.others(n)[0], "quorum", verb, strconv.Itoa(n.id))
		_, state, err := c.findLeader()
		isVoter := slices.ContainsFunc(state.CurrentVoters, func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
			return int(v.ReplicaID) == n.id
		})
		if err == nil && isVoter != (verb == "add") {
			return cmp.Or(commandErr, errors.New("the voters did not change"))
		}
		return err
	})
}

// join starts a node with an empty folder, and makes it a voter.
func (c *cluster) join(n *node) {
	c.format(n, "--no-initial-controllers")
	c.start(n)
	c.voters = append(c.voters, n)
	c.changeVoter("add", n)
}

func (c *cluster) remove(n *node) {
	c.voters = c.others(n)
	c.changeVoter("remove", n)
}

// others returns all voters except one.
func (c *cluster) others(n *node) []*node {
	return slices.DeleteFunc(slices.Clone(c.voters), func(v *node) bool { return v == n })
}
