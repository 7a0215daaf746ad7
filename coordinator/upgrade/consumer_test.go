package upgrade_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

func withConsumers(o *coordinator.Options) {
	catalog := group.NewCatalog(1, []group.Topic{{Name: "t", ID: [16]byte{1}, Partitions: 3}})
	o.Catalog = func() *group.Catalog { return catalog }
	o.Group.Consumer = group.ConsumerConfig{MaxSize: 1000, Assignors: []string{"uniform"}}
	o.Group.Consumer.SessionTimeout, o.Group.Consumer.HeartbeatInterval = time.Hour, time.Second
	o.Group.Retention, o.Group.RetentionCheckInterval = time.Hour, time.Millisecond
}

// heartbeat returns the member's next epoch. Error codes are returned as errors.
func heartbeat(n *coordinator.Node, groupID, member string, epoch int32) (int32, error) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = 1, groupID, member, epoch
	if epoch == 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = 3600_000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	done := make(chan error, 1)
	n.Group(group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: req}, func(r group.Response, err error) {
		if reply, ok := r.(*group.ConsumerReply); ok {
			epoch, err = reply.MemberEpoch, kerr.ErrorForCode(reply.ErrorCode)
		}
		done <- err
	})
	err := <-done
	return epoch, err
}

func joinConsumer(t *testing.T, n *coordinator.Node, groupID, member string) int32 {
	t.Helper()
	epoch, err := heartbeat(n, groupID, member, 0)
	if err != nil {
		t.Fatalf("%s joins %s: %v", member, groupID, err)
	}
	return epoch
}

// joinClassic returns the id of a new classic member of the group "small".
func joinClassic(t *testing.T, n *coordinator.Node) string {
	t.Helper()
	req := rawclient.JoinRequest("small", "", time.Hour)
	req.Protocols[0].Metadata = (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil)
	resp := do[*kmsg.JoinGroupResponse](t, n, group.Join{JoinGroupRequest: req})
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		t.Fatalf("a classic member joins: %v", err)
	}
	return resp.MemberID
}

// commitAs commits an offset that is older than the retention time, like that of a quiet partition.
func commitAs(t *testing.T, n *coordinator.Node, groupID, member string, epoch int32, at int64) error {
	t.Helper()
	c := commit(groupID, "t", at)
	c.Version, c.MemberID, c.Generation = 9, member, epoch
	c.Topics[0].Partitions[0].Timestamp = time.Now().Add(-2 * time.Hour).UnixMilli()
	return kerr.ErrorForCode(do[*kmsg.OffsetCommitResponse](t, n, c).Topics[0].Partitions[0].ErrorCode)
}

func expectNotServed(t *testing.T, n *coordinator.Node, reason string) {
	t.Helper()
	_, err := heartbeat(n, "g", "m", 0)
	if !errors.Is(err, upgrade.ErrNoConsumerGroups) || !strings.Contains(err.Error(), reason) {
		t.Errorf("a heartbeat got %v, want %q", err, reason)
	}
}

func withoutConsumerGroups() metadataversion.Target {
	to := metadataversion.TargetOf(metadataversion.Latest)
	to.Levels[metadataversion.GroupVersion] = 0
	return to
}

func TestConsumerGroupsEndBelowTheirVersion(t *testing.T) {
	b := openPebble(t, vfs.NewMem())
	defer b.Close()
	n := openNode(t, b, b.Checkpoint, withConsumers)
	defer n.Close()
	change := func(to metadataversion.Target) {
		t.Helper()
		if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: to, Force: true}); err != nil {
			t.Fatal(err)
		}
		awaitRewrite(t, n)
	}
	epoch := joinConsumer(t, n, "g", "m")
	change(metadataversion.TargetOf(metadataversion.V4_0_IV0))
	if next, err := heartbeat(n, "g", "m", epoch); err != nil || next != epoch {
		t.Errorf("at 4.0, the member has epoch %d instead of %d: %v", next, epoch, err)
	}

	change(metadataversion.TargetOf(metadataversion.V3_9_IV0))
	expectNotServed(t, n, "group.version is 0: turn it on with kcoord upgrade --to 4.0-IV0")
}

// TestFailedDowngradeKeepsConsumers checks that members only get errors that they retry while a downgrade may still fail.
func TestFailedDowngradeKeepsConsumers(t *testing.T) {
	b := openPebble(t, vfs.NewMem())
	defer b.Close()
	var n *coordinator.Node
	var epoch int32
	n = openNode(t, b, func(string) (int64, error) {
		if _, err := heartbeat(n, "g", "m", epoch); !kerr.IsRetriable(err) {
			t.Errorf("a heartbeat during the checkpoint got %v", err)
		}
		if err := commitAs(t, n, "g", "zombie", epoch, 9); err == nil {
			t.Error("an unknown member has committed during the checkpoint")
		}
		return 0, errors.New("the disk is full")
	}, withConsumers)
	defer n.Close()
	epoch = joinConsumer(t, n, "g", "m")
	if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: withoutConsumerGroups(), Force: true}); err == nil {
		t.Fatal("the downgrade has no checkpoint")
	}
	if next, err := heartbeat(n, "g", "m", epoch); err != nil || next != epoch {
		t.Errorf("the member has epoch %d instead of %d: %v", next, epoch, err)
	}
}

// TestDowngradeDeletesConsumerGroups forces a downgrade while members run, and crashes at each step. The large group
// takes several steps to delete.
func TestDowngradeDeletesConsumerGroups(t *testing.T) {
	t.Parallel()
	for _, to := range []metadataversion.Target{withoutConsumerGroups(), metadataversion.TargetOf(metadataversion.V3_3_IV3)} {
		t.Run(to.String(), func(t *testing.T) { deleteConsumerGroups(t, to) })
	}
}

func deleteConsumerGroups(t *testing.T, to metadataversion.Target) {
	fs, folder := vfs.NewCrashableMem(), inFolder(t.TempDir())
	b := openPebble(t, fs)
	var (
		mu      sync.Mutex
		isArmed bool
		crashes []*vfs.MemFS
	)
	rng := rand.New(rand.NewPCG(1, 2))
	arm := func(on bool) { mu.Lock(); isArmed = on; mu.Unlock() }
	n := openNode(t, steppedBackend{b, func() {
		mu.Lock()
		defer mu.Unlock()
		if isArmed {
			crashes = append(crashes, fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng}))
		}
	}}, b.Checkpoint, withConsumers, folder)
	epochs := map[string]int32{}
	for groupID, size := range map[string]int{"small": 1, "large": 200} {
		for i := range size {
			epochs[groupID] = joinConsumer(t, n, groupID, fmt.Sprint("m", size-1-i))
		}
		if err := commitAs(t, n, groupID, "m0", epochs[groupID], 7); err != nil {
			t.Fatal(err)
		}
	}
	classic := joinClassic(t, n)

	_, err := n.Versions.Change(t.Context(), upgrade.Change{To: to})
	if lossy, ok := errors.AsType[*upgrade.LossyError](err); !ok || !slices.Equal(lossy.Plan.ConsumerGroups, []string{"large", "small"}) {
		t.Fatalf("unforced: %v", err)
	}
	arm(true)
	var members sync.WaitGroup
	members.Go(func() {
		for i := 0; n.Versions.Finalized().Levels[metadataversion.GroupVersion] > 0 && i < 30; i++ {
			if _, err := heartbeat(n, "small", fmt.Sprint("late", i), 0); err != nil && !kerr.IsRetriable(err) && !errors.Is(err, upgrade.ErrNoConsumerGroups) {
				t.Errorf("a join during the downgrade: %v", err)
			}
		}
	})
	done, err := n.Versions.Change(t.Context(), upgrade.Change{To: to, Force: true})
	members.Wait()
	if err != nil {
		t.Fatal(err)
	}
	awaitRewrite(t, n)
	arm(false)
	expectOnlyOffsets(t, n, b, epochs)
	beat := group.Heartbeat{HeartbeatRequest: &kmsg.HeartbeatRequest{Group: "small", MemberID: classic}}
	if err := kerr.ErrorForCode(do[*kmsg.HeartbeatResponse](t, n, beat).ErrorCode); !errors.Is(err, kerr.UnknownMemberID) {
		t.Errorf("the classic member is not told to join again: %v", err)
	}
	joinClassic(t, n)
	if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: metadataversion.TargetOf(metadataversion.Latest)}); err != nil {
		t.Fatal(err)
	}
	if _, err := heartbeat(n, "large", "m0", epochs["large"]); !errors.Is(err, kerr.UnknownMemberID) && !errors.Is(err, kerr.GroupIDNotFound) {
		t.Errorf("after an upgrade, an earlier member got %v", err)
	}
	if err := commitAs(t, n, "large", "new", joinConsumer(t, n, "large", "new"), 8); err != nil {
		t.Errorf("after an upgrade: %v", err)
	}
	n.Close()
	if err := errors.Join(b.Close(), pebblelog.Restore(fs, done.Checkpoint, "data")); err != nil {
		t.Fatal(err)
	}

	var lowered int
	for i, fs := range append(crashes, fs) {
		b := openPebble(t, fs)
		n := openNode(t, b, b.Checkpoint, withConsumers, folder)
		if n.Versions.Finalized().Levels[metadataversion.GroupVersion] == 0 {
			lowered++
			awaitRewrite(t, n)
			expectOnlyOffsets(t, n, b, epochs)
		} else if i == len(crashes) { // a restore keeps the group, and its members join again
			joinConsumer(t, n, "large", "m0")
		} else if _, err := heartbeat(n, "large", "m0", epochs["large"]); err != nil {
			t.Errorf("a member, before the downgrade: %v", err)
		}
		n.Close()
		if err := b.Close(); err != nil || t.Failed() {
			t.Fatalf("after %d crashes during the rewrite: %v", lowered, err)
		}
	}
	if lowered < 4 || lowered > len(crashes) {
		t.Errorf("%d of %d crashes are during the rewrite", lowered, len(crashes))
	}
}

// TestQuietOffsetOutlastsItsLastMember checks that the time at which a group became empty survives a restart and a downgrade.
func TestQuietOffsetOutlastsItsLastMember(t *testing.T) {
	fs := vfs.NewMem()
	for i, step := range []func(n *coordinator.Node){
		func(n *coordinator.Node) {
			err := commitAs(t, n, "g", "m", joinConsumer(t, n, "g", "m"), 7)
			if _, left := heartbeat(n, "g", "m", -1); err != nil || left != nil {
				t.Fatal(err, left)
			}
		},
		func(*coordinator.Node) {},
		func(n *coordinator.Node) {
			if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: withoutConsumerGroups(), Force: true}); err != nil {
				t.Fatal(err)
			}
			awaitRewrite(t, n)
		},
	} {
		b := openPebble(t, fs)
		n := openNode(t, b, b.Checkpoint, withConsumers)
		step(n)
		do[group.Checked](t, n, group.Check{Group: "g"})
		if got := offset(t, n, "g", "t"); got != 7 {
			t.Errorf("after step %d, the offset is %d", i, got)
		}
		n.Close()
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// expectOnlyOffsets checks that groups have become empty classic groups. Their retention time begins with that record:
// otherwise the offsets of quiet partitions would expire at once.
func expectOnlyOffsets(t *testing.T, n *coordinator.Node, b storage.Compactor, epochs map[string]int32) {
	t.Helper()
	expectNotServed(t, n, "group.version is 0")
	for groupID, epoch := range epochs {
		if err := commitAs(t, n, groupID, "m0", epoch, 9); err == nil || kerr.IsRetriable(err) || offset(t, n, groupID, "t") != 7 {
			t.Errorf("%s: an earlier member's commit got %v, and the offset is %d", groupID, err, offset(t, n, groupID, "t"))
		}
	}
	empty := 0
	for _, r := range latestRecords(t, b) {
		switch typ, _ := groupmeta.TypeOfKey(r.Key); typ {
		case groupmeta.TypeOffsetCommit:
		case groupmeta.TypeGroupMetadata:
			v := groupmeta.NewGroupMetadataValue()
			if _, err := v.Decode(r.Value); err == nil && v.ProtocolType == "consumer" && len(v.Members) == 0 && v.CurrentStateTimestamp > 0 {
				empty++
			}
		default:
			t.Errorf("a %s is left", typ.ValueName())
		}
	}
	if empty != len(epochs) {
		t.Errorf("%d of %d groups are empty classic groups", empty, len(epochs))
	}
}
