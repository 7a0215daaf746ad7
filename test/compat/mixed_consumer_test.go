//go:build kafka && full

package compat

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// releaseWithoutConsumerGroups is a commit in git's history.
const releaseWithoutConsumerGroups = "3e8f25a"

// consumer is a member of a consumer group.
type consumer struct {
	topic string
	epoch int32
}

func (m *consumer) heartbeat(n *rig.Node) error {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = 1, "g", "m", m.epoch
	if m.epoch == 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = 300_000, []string{m.topic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	resp, err := rig.Ask[*kmsg.ConsumerGroupHeartbeatResponse](n.Address, req)
	if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err == nil {
		m.epoch = resp.MemberEpoch
	} else if resp.ErrorMessage != nil {
		err = fmt.Errorf("%w: %s", err, *resp.ErrorMessage)
	}
	return err
}

func expectRefusedData(t *testing.T, n *rig.Node) {
	t.Helper()
	if err := n.TryStart(); err == nil || !strings.Contains(err.Error()+n.Log(), "kcoord.level=1 is unknown") {
		t.Fatalf("the older release must refuse the data of consumer groups: %v", err)
	}
}

// awaitRewrite waits for the end of a downgrade. Until then, the older release refuses the data.
func awaitRewrite(t *testing.T, n *rig.Node) {
	t.Helper()
	rig.Await(t, "the end of the downgrade", func() bool {
		out, _ := n.Admin("downgrade", "status")
		return strings.Contains(out, "Latest downgrade")
	})
}

func featuresEpoch(t *testing.T, n *rig.Node) int64 {
	resp, err := rig.Ask[*kmsg.ApiVersionsResponse](n.Address, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "test", ClientSoftwareVersion: "1"})
	rig.Check(t, err)
	return resp.FinalizedFeaturesEpoch
}

// TestConsumerGroupsInMixedQuorum upgrades a quorum, lets the older release return, and then goes back to it.
func TestConsumerGroupsInMixedQuorum(t *testing.T) {
	release := rig.BuildRelease(t, releaseWithoutConsumerGroups)
	b := rig.Dev(t)
	m := &consumer{topic: b.NewTopic()}
	c := rig.NewQuorum(b, rig.Settings{"quorum.fetch.timeout.ms": "1000"})
	first, second, last := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	for _, n := range c.Nodes {
		n.Executable = release
	}
	c.Form()
	c.Commit("g", m.topic, 5)
	restart := func(n *rig.Node, executable string) {
		n.Stop()
		n.Executable = executable
		c.Start()
	}
	expectWarning := func(text string) {
		rig.Await(t, "the warning "+text, func() bool {
			out, _ := first.Admin("quorum", "describe")
			return strings.Contains(strings.Join(strings.Fields(out), " "), text)
		})
	}
	for _, n := range c.Others(last) {
		restart(n, "")
	}
	c.Admin("quorum", "transfer", "1")
	c.Commit("g", m.topic, 5) // waits until the new leader serves
	if err := m.heartbeat(first); !errors.Is(err, kerr.UnsupportedVersion) || !strings.Contains(err.Error(), "node 3 runs an older release") {
		t.Fatalf("with an older node: %v", err)
	}
	expectWarning("lacks consumer groups, so the quorum does not serve them")

	restart(last, "")
	restart(last, release) // possible until the first use
	restart(last, "")
	c.AwaitReplication()
	last.Stop()
	c.Do("a member to join", m.heartbeat)

	// The older release has missed the first use. It gets the longest log, so that it must win the next election.
	last.Executable = release
	c.Start()
	expectWarning("it cannot lead")
	c.Admin("quorum", "transfer", "1")
	second.Kill()
	c.Commit("other", m.topic, 6)
	first.Kill()
	second.Start()
	c.Do("a heartbeat after the election", m.heartbeat)
	if c.Leader() != second || !strings.Contains(last.Log(), "kcoord.level=1 is unknown") || c.Offset("other", m.topic) != 6 {
		t.Fatalf("%s leads, and the older node has logged %s", c.Leader(), last.Log())
	}
	c.Start()

	// With its own folder, the older release does not start. With an empty one, it does not become a voter.
	last.Stop()
	expectRefusedData(t, last)
	c.Remove(last)
	last.LoseDisk()
	last.Format("--no-initial-controllers")
	last.Start()
	expectWarning("it cannot lead")
	if _, err := first.Admin("quorum", "add", "3"); err == nil || !strings.Contains(err.Error(), "without consumer groups") {
		t.Fatalf("adding the older node: %v", err)
	}
	last.LoseDisk()
	last.Executable = ""
	c.Add(last)
	c.Admin("quorum", "transfer", "3")
	c.Do("a heartbeat at the new node", m.heartbeat)

	c.Admin("downgrade", "--to", "3.9", "--force")
	awaitRewrite(t, last)
	// Followers apply the end of the rewrite later than they store it. Their epoch of the features then grows.
	for _, n := range c.Others(last) {
		rig.Await(t, n.String()+" to apply the end of the rewrite", func() bool { return featuresEpoch(t, n) == featuresEpoch(t, last) })
	}
	for _, n := range c.Nodes {
		restart(n, release)
	}
	if got := c.Offset("g", m.topic); got != 5 {
		t.Errorf("back at the older release, the offset is %d", got)
	}
}

// TestConsumerGroupsInBackup restores a backup with a consumer group. The older release opens it only after a downgrade.
func TestConsumerGroupsInBackup(t *testing.T) {
	release := rig.BuildRelease(t, releaseWithoutConsumerGroups)
	b := rig.Dev(t)
	m := &consumer{topic: b.NewTopic()}
	c := rig.StartAlone(b)
	n := c.Nodes[0]
	c.Commit("g", m.topic, 5)
	c.Do("a member to join", m.heartbeat)
	file := filepath.Join(t.TempDir(), "backup")
	c.Admin("backup", "save", file)
	n.LoseDisk()
	rig.MustRun(t, "backup", "restore", file, "--data", n.Data())

	n.Executable = release
	expectRefusedData(t, n)
	n.Executable = ""
	n.Start()
	m.epoch = 0 // a restore removes the members
	c.Do("a member to join after the restore", m.heartbeat)
	out, err := n.Admin("downgrade", "--to", "3.9")
	if err == nil || !strings.Contains(out+err.Error(), "1 consumer group would be deleted (g), but all committed offsets stay") {
		t.Fatalf("an unforced downgrade: %v: %s", err, out)
	}
	c.Admin("downgrade", "--to", "3.9", "--force")
	if err := m.heartbeat(n); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Errorf("a heartbeat after the downgrade: %v", err)
	}
	awaitRewrite(t, n)
	for _, executable := range []string{release, ""} {
		rig.Retry(t, "a start", func() error {
			n.Stop()
			n.Executable = executable
			err := n.TryStart()
			if err != nil { // the comparison after a restore counts as a move, so the newer release must run for a while
				n.Executable = ""
				n.Start()
			}
			return err
		})
		if got := c.Offset("g", m.topic); got != 5 {
			t.Errorf("the offset is %d", got)
		}
	}
	c.Admin("upgrade", "--to", "4.4", "--yes")
	m.epoch = 0
	c.Do("a member to join after an upgrade", m.heartbeat)
}
