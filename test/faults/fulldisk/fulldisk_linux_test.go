//go:build kafka && full

package fulldisk

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestWarning(t *testing.T) {
	s := start(t, rig.Gateway)
	n := s.Kcoord.Leader()
	n.AwaitMetrics("kcoord_disk_low 0")
	free := n.FillDisk(20 << 20)
	n.AwaitMetrics("kcoord_disk_low 1")
	n.AwaitLog("of space left for commits")
	s.Kcoord.Commit(s.name("first"), s.topic, 2)
	free()
	n.AwaitMetrics("kcoord_disk_low 0")
}

func TestOutOfInodes(t *testing.T) {
	s := start(t, rig.Gateway)
	n := s.Kcoord.Leader()
	rig.Check(t, syscall.Mount("", filepath.Dir(n.Data()), "", syscall.MS_REMOUNT, "nr_inodes=70"))
	n.AwaitLog("out of inodes")
	s.expectRefusal()
	n.Stop()
	for i := 0; os.WriteFile(fmt.Sprint(n.Data(), "-", i), nil, 0o600) == nil; {
		i++
	}
	n.Start()
	s.expectRefusal()
	if info, err := os.Stat(filepath.Join(n.Data(), "reserve")); err != nil || info.Size() == 0 {
		t.Errorf("kcoord has given up its reserve, which frees no inode: %v", err)
	}
	rig.Check(t, syscall.Mount("", filepath.Dir(n.Data()), "", syscall.MS_REMOUNT, "nr_inodes=1000"))
	s.Kcoord.Commit(s.name("first"), s.topic, 2)
}

func TestAnotherProgramFillsTheDisk(t *testing.T) {
	aloneAndInQuorum(t, func(s *smallDisks) {
		rig.Retry(s.t, "a group of the broker", func() error { return s.Broker().Direct.Commit(s.name("broker"), s.topic, 1) })
		member, output, producer := s.Kcoord.Join(s.topic), s.Broker().NewTopic(), s.Kcoord.NewProducer(s.name("id"), 2)
		producer.Write(output, "before")
		free := s.fill(s.Kcoord.Nodes...)

		producer.Write(output, "during")
		producer.SendMemberOffset(member, s.topic, 5)
		producer.Commit()
		out, _ := s.Kcoord.Leader().Admin("groups", "take", "--yes", s.name("broker"))
		rig.Expect(s.t, out, "disk is full")
		out, _ = s.Kcoord.Leader().Admin("downgrade", "--force", "--to", "3.9")
		rig.Expect(s.t, out, "disk is full")
		for range 3 {
			s.expectRefusal()
			s.heartbeat(member)
			s.expectOffset(member.Group, 5)
			s.Kcoord.Commit(s.name("broker"), s.topic, 2)
			for _, n := range s.Kcoord.Nodes {
				s.expectForwarding(n)
			}
			s.Kcoord.Kill()
			s.Kcoord.Start()
		}
		s.expectRecords(output, "before", "during")

		free()
		s.Kcoord.Commit(s.name("first"), s.topic, 2)
		producer.Write(output, "after")
		producer.Commit()
		s.expectRecords(output, "before", "during", "after")
	})
}

func (s *smallDisks) expectRecords(topic string, want ...string) {
	s.t.Helper()
	if got := s.Broker().Committed(topic); !slices.Equal(got, want) {
		s.t.Fatalf("the committed records are %q, want %q", got, want)
	}
}

func TestOwnDataFillsTheDisk(t *testing.T) {
	aloneAndInQuorum(t, func(s *smallDisks) {
		for s.addGroup() {
		}
		s.t.Logf("%d groups have filled the disk", len(s.groups))
		s.Kcoord.Kill()
		s.Kcoord.Start()
		s.expectGroups()
		half := len(s.groups) / 2
		s.Kcoord.Admin(append([]string{"groups", "delete", "--yes"}, s.groups[half:]...)...)
		s.expectOffset(s.groups[half], -1)
		for s.groups = s.groups[:half]; len(s.groups) < half+half/2; {
			rig.Await(s.t, "the space of the deleted groups", s.addGroup)
		}
		s.expectGroups()
	})
}

func TestGroupsOfTheBrokerLeaveRoom(t *testing.T) {
	const disk, groups = 256 << 20, 800
	s := newSmallDisks(t)
	_, err := rig.Ask[*kmsg.FindCoordinatorResponse](s.Broker().Direct, &kmsg.FindCoordinatorRequest{CoordinatorKey: s.topic}) // creates __consumer_offsets
	rig.Check(t, err)
	for i := range groups {
		req := s.randomCommit()
		rig.Retry(t, "a large commit", func() error {
			resp, err := rig.Ask[*kmsg.OffsetCommitResponse](s.Broker().Direct, req)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		})
		s.groups = append(s.groups, s.name(i))
	}
	s.Kcoord = rig.Alone(rig.NewGateway(s.Broker(), nil))
	n := s.Node()
	n.MountDisk(disk)
	s.Kcoord.Start()
	rig.Await(t, "a pause of the watcher while commits have space", func() bool {
		out, _ := n.Admin("groups", "history", s.groups[0])
		return strings.Contains(out, "disk is almost full") && n.HasMetric("kcoord_disk_full 0") && n.HasMetric("kcoord_disk_low 0")
	})
	s.Kcoord.Commit(s.name("own"), s.topic, 1)
	_, err = rig.Ask[*kmsg.DeleteGroupsResponse](s.Broker().Direct, &kmsg.DeleteGroupsRequest{Groups: s.groups})
	rig.Check(t, err)
}

func TestDeleteToMakeRoom(t *testing.T) {
	aloneAndInQuorum(t, func(s *smallDisks) {
		for range 300 {
			rig.Await(s.t, "a large group", s.addGroup)
		}
		for _, n := range s.Kcoord.Nodes {
			n.FillDisk(1)
		}
		left := slices.Clone(s.groups)
		s.Kcoord.Do("the deletion", func(leader *rig.Node) error { // a node that has space again can take over meanwhile
			_, err := leader.Admin(append([]string{"groups", "delete", "--yes"}, left...)...)
			if listed, err := leader.Admin("groups", "list", "--owner", "kcoord", "-o", "json"); err == nil {
				left = slices.DeleteFunc(left, func(id string) bool { return !strings.Contains(listed, fmt.Sprintf(`"group":%q`, id)) })
			}
			if len(left) == 0 {
				return nil
			}
			return err
		})
		s.expectOffset(s.groups[0], -1)
		s.Kcoord.Commit(s.name("first"), s.topic, 2)
		s.Kcoord.Admin("groups", "restore", "--yes", s.groups[0])
		s.expectOffset(s.groups[0], 7)
	})
}

// A sudden shortage leaves tables that no compaction can handle. The attempts to free space must not use up the reserve.
func TestDeleteAfterALongShortage(t *testing.T) {
	s := start(t, rig.Gateway)
	for range 300 {
		rig.Await(t, "a large group", func() bool { return s.add(s.randomCommit()) })
	}
	s.Node().FillDisk(1)
	time.Sleep(30 * time.Second) // there is an attempt every five seconds
	s.Kcoord.Admin(append([]string{"groups", "delete", "--yes"}, s.groups...)...)
	s.Kcoord.Commit(s.name("first"), s.topic, 2)
}

func TestGiveBackAndBackup(t *testing.T) {
	aloneAndInQuorum(t, func(s *smallDisks) {
		s.fill(s.Kcoord.Nodes...)
		s.Kcoord.Admin("backup", "save", filepath.Join(s.t.TempDir(), "backup"))
		s.Kcoord.Admin("groups", "give-back", "--yes", s.name("first"))
		s.expectOffset(s.name("first"), 1)
		s.Kcoord.Commit(s.name("first"), s.topic, 2)
	})
}

// A running client retries by itself.
func TestTransactionWaits(t *testing.T) {
	aloneAndInQuorum(t, func(s *smallDisks) {
		ctx, output, client := s.t.Context(), s.Broker().NewTopic(), s.Kcoord.Franz(s.t, kgo.TransactionalID(s.name("id")))
		rig.Check(s.t, client.BeginTransaction())
		free := s.fill(s.Kcoord.Nodes...)
		written := make(chan error, 1)
		client.Produce(ctx, &kgo.Record{Topic: output, Value: []byte("waits")}, func(_ *kgo.Record, err error) { written <- err })
		s.expectForwarding(s.Kcoord.Leader())
		s.expectRecords(output)
		free()
		rig.Check(s.t, <-written)
		rig.Check(s.t, client.EndTransaction(ctx, kgo.TryCommit))
		s.expectRecords(output, "waits")
	})
}

// The others write more than the full node's reserve and their own retained log, so it needs a snapshot.
func TestFullLeaderHandsOverAndCatchesUp(t *testing.T) {
	s := start(t, rig.Gateways)
	full := s.Kcoord.Leader()
	free := s.fill(full)
	for range 400 {
		rig.Await(t, "a large group", s.addGroup)
	}
	out, _ := s.Kcoord.Leader().Admin("quorum", "describe")
	rig.Expect(t, out, "its disk is full")
	full.Kill()
	full.Start()
	s.expectForwarding(full)
	free()
	s.Kcoord.AwaitReplication()
	s.Kcoord.Leader().Kill()
	s.Kcoord.Commit(s.name("first"), s.topic, 2)
	s.expectGroups()
}
