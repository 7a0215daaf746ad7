//go:build kafka && full

package fulldisk

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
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

// smallDisks is a site whose kcoords each have a small disk.
type smallDisks struct {
	*rig.Site
	t      *testing.T
	topic  string
	groups []string // large ones that have offset 7
}

// newSmallDisks creates the topic. The caller adds the kcoords and their disks.
func newSmallDisks(t *testing.T) *smallDisks {
	s := &smallDisks{Site: rig.NewSite(rig.Brokers{rig.Kafka(t)}, nil), t: t, topic: rand.Text()}
	s.Broker().CreateTopic(s.topic, partitions, 1)
	return s
}

func start(t *testing.T, layout rig.Layout) *smallDisks {
	s := newSmallDisks(t)
	settings := rig.Settings{
		"offsets.mirror.enable": fmt.Sprint(*diskMiB <= 256), // more would not fit into the broker's heap
		"watch.enable":          "false",                     // the broker has the large groups of other tests
	}
	s.Kcoord = layout(s.Brokers, settings)
	for _, n := range s.Kcoord.Nodes {
		n.MountDisk(*diskMiB << 20)
	}
	s.StartKcoord()
	s.Kcoord.Commit(s.name("first"), s.topic, 1)
	return s
}

func aloneAndInQuorum(t *testing.T, test func(*smallDisks)) {
	t.Run("alone", func(t *testing.T) { test(start(t, rig.Gateway)) })
	t.Run("quorum", func(t *testing.T) { test(start(t, rig.Gateways)) })
}

// name returns a name that no other test has used at the broker.
func (s *smallDisks) name(suffix any) string { return fmt.Sprint(s.topic, "-", suffix) }

// addGroup commits 100 KB for a new group, unless the disk is full.
func (s *smallDisks) addGroup() (isAdded bool) {
	metadata := strings.Repeat("m", 4000)
	return s.add(rawclient.CommitRequest(s.name(len(s.groups)), "", -1, s.topic, 0, partitions, 7, &metadata))
}

// randomCommit returns 100 KB for a new group, which the log cannot compress.
func (s *smallDisks) randomCommit() *kmsg.OffsetCommitRequest {
	req := rawclient.CommitRequest(s.name(len(s.groups)), "", -1, s.topic, 0, partitions, 7, nil)
	for p := range req.Topics[0].Partitions {
		random := make([]byte, 3000)
		rand.Read(random)
		req.Topics[0].Partitions[p].Metadata = new(base64.StdEncoding.EncodeToString(random))
	}
	return req
}

func (s *smallDisks) add(req *kmsg.OffsetCommitRequest) (isAdded bool) {
	s.Kcoord.Do("a large commit", func(leader *rig.Node) error {
		resp, err := rig.Ask[*kmsg.OffsetCommitResponse](leader.Address, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		isAdded = err == nil
		if errors.Is(err, kerr.CoordinatorLoadInProgress) && leader.HasMetric("kcoord_disk_full 1") {
			return nil
		}
		return err
	})
	if isAdded {
		s.groups = append(s.groups, req.Group)
	}
	return isAdded
}

func (s *smallDisks) expectGroups() {
	for _, group := range s.groups {
		s.expectOffset(group, 7)
	}
}

func (s *smallDisks) expectOffset(group string, want int64) {
	s.t.Helper()
	if got := s.Kcoord.Offset(group, s.topic); got != want {
		s.t.Fatalf("%s has offset %d, want %d", group, got, want)
	}
}

// fill lets other programs fill the disks of some nodes.
func (s *smallDisks) fill(nodes ...*rig.Node) (free func()) {
	var frees []func()
	for _, n := range nodes {
		frees = append(frees, n.FillDisk(0))
		n.AwaitMetrics("kcoord_disk_full 1")
	}
	return func() {
		for _, free := range frees {
			free()
		}
	}
}

// expectRefusal commits until it is refused. A restart deletes old WALs, so there can be space until FillDisk has taken it.
func (s *smallDisks) expectRefusal() {
	var group string
	s.Kcoord.Do("a refusal", func(leader *rig.Node) error {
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
func (s *smallDisks) expectForwarding(n *rig.Node) {
	topic := s.Broker().NewTopic()
	client := n.Franz(s.t, kgo.ConsumeTopics(topic))
	defer client.Close()
	rig.Check(s.t, client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic}).FirstErr())
	rig.Check(s.t, client.PollFetches(s.t.Context()).Err())
}

func (s *smallDisks) heartbeat(m rig.Member) {
	s.Kcoord.Do("a heartbeat", func(leader *rig.Node) error {
		resp, err := rig.Ask[*kmsg.HeartbeatResponse](leader.Address, &kmsg.HeartbeatRequest{Version: 3, Group: m.Group, MemberID: m.ID, Generation: m.Generation})
		return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	})
}
