//go:build kafka && full

package fulldisk

import (
	"cmp"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

var diskMiB = flag.Int64("disk", 256, "size of each disk in MiB")

const partitions = 25

func TestMain(m *testing.M) { rig.Main(m) }

// site is a single kcoord or a quorum, with a small disk for each node.
type site struct {
	*rig.Cluster
	t      *testing.T
	broker *rig.Broker
	topic  string
	groups []string // large ones that have offset 7
}

func start(t *testing.T, isQuorum bool) *site {
	s := &site{t: t, broker: rig.Kafka(t), topic: rand.Text()}
	s.broker.CreateTopic(s.topic, partitions, 1)
	settings := rig.Settings{
		"offsets.mirror.enable": fmt.Sprint(*diskMiB <= 256), // more would not fit into the broker's heap
		"watch.enable":          "false",                     // the broker has the large groups of other tests
	}
	if isQuorum {
		s.Cluster = rig.NewQuorum(s.broker, settings)
	} else {
		s.Cluster = rig.Alone(rig.NewGateway(s.broker, settings))
	}
	for _, n := range s.Nodes {
		n.MountDisk(*diskMiB << 20)
	}
	if isQuorum {
		s.Form()
	}
	s.Start()
	s.Commit(s.name("first"), s.topic, 1)
	return s
}

func aloneAndInQuorum(t *testing.T, test func(*site)) {
	t.Run("alone", func(t *testing.T) { test(start(t, false)) })
	t.Run("quorum", func(t *testing.T) { test(start(t, true)) })
}

// name returns a name that no other test has used at the broker.
func (s *site) name(suffix any) string { return fmt.Sprint(s.topic, "-", suffix) }

// addGroup commits 100 KB for a new group, unless the disk is full.
func (s *site) addGroup() (isAdded bool) {
	group, metadata := s.name(len(s.groups)), strings.Repeat("m", 4000)
	s.Do("a large commit", func(leader *rig.Node) error {
		resp, err := rig.Ask[*kmsg.OffsetCommitResponse](leader.Address, rawclient.CommitRequest(group, "", -1, s.topic, 0, partitions, 7, &metadata))
		if err == nil {
			err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		isAdded = err == nil
		if errors.Is(err, kerr.CoordinatorLoadInProgress) && hasMetric(leader, "kcoord_disk_full 1") {
			return nil
		}
		return err
	})
	if isAdded {
		s.groups = append(s.groups, group)
	}
	return isAdded
}

func (s *site) expectGroups() {
	for _, group := range s.groups {
		s.expectOffset(group, 7)
	}
}

func (s *site) expectOffset(group string, want int64) {
	s.t.Helper()
	if got := s.Offset(group, s.topic); got != want {
		s.t.Fatalf("%s has offset %d, want %d", group, got, want)
	}
}

func hasMetric(n *rig.Node, line string) bool {
	page, _ := n.Metrics()
	return strings.Contains(page, "\n"+line+"\n")
}

func (s *site) awaitMetric(n *rig.Node, line string) {
	s.t.Helper()
	rig.Await(s.t, line, func() bool { return hasMetric(n, line) })
}

func (s *site) awaitLog(n *rig.Node, text string) {
	s.t.Helper()
	rig.Await(s.t, "the log line "+text, func() bool { return strings.Contains(n.Log(), text) })
}

// fill lets other programs fill the disks of some nodes.
func (s *site) fill(nodes ...*rig.Node) (free func()) {
	var frees []func()
	for _, n := range nodes {
		frees = append(frees, n.FillDisk(0))
		s.awaitMetric(n, "kcoord_disk_full 1")
	}
	return func() {
		for _, free := range frees {
			free()
		}
	}
}

// expectRefusal commits until it is refused. A restart deletes old WALs, so there can be space until FillDisk has taken it.
func (s *site) expectRefusal() {
	var group string
	s.Do("a refusal", func(leader *rig.Node) error {
		group = s.name(rand.Text())
		err := leader.Commit(group, s.topic, 99)
		if errors.Is(err, kerr.CoordinatorLoadInProgress) {
			return nil
		}
		return cmp.Or(err, errors.New("a full disk has accepted a commit"))
	})
	s.expectOffset(group, -1)
	s.expectOffset(s.name("first"), 1)
}

// expectForwarding writes and reads a record through a node.
func (s *site) expectForwarding(n *rig.Node) {
	topic := s.broker.NewTopic()
	client := n.Franz(s.t, kgo.ConsumeTopics(topic))
	defer client.Close()
	rig.Check(s.t, client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic}).FirstErr())
	rig.Check(s.t, client.PollFetches(s.t.Context()).Err())
}

func (s *site) heartbeat(m rig.Member) {
	s.Do("a heartbeat", func(leader *rig.Node) error {
		resp, err := rig.Ask[*kmsg.HeartbeatResponse](leader.Address, &kmsg.HeartbeatRequest{Version: 3, Group: m.Group, MemberID: m.ID, Generation: m.Generation})
		return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	})
}
