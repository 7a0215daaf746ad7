package coordinator

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func openTest(t *testing.T, b storage.Backend) *Node {
	t.Helper()
	n, err := Open(Options{Backend: b, Shards: 4, Log: zerolog.Nop(), Group: group.Config{
		MinSessionTimeout: 6 * time.Second, MaxSessionTimeout: time.Hour, InitialRebalanceDelay: 3 * time.Second,
		MaxSize: 100, MetadataMaxChars: 4096, Retention: time.Hour, RetentionCheckInterval: time.Minute,
	}})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// do sends a request and waits for the response.
func do[T any](t testing.TB, n *Node, req group.Request) T {
	t.Helper()
	resp, err := wait.Reply(context.Background(), func(reply func(group.Response, error)) { n.Group(req, reply) })
	if err != nil {
		t.Errorf("%T: %v", req, err)
		var none T
		return none
	}
	return resp.(T)
}

func commit(groupID, topic string, offset int64) group.Commit {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation, req.RetentionTimeMillis = groupID, -1, -1
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	return group.Commit{OffsetCommitRequest: req}
}

// wideCommit returns a request that commits offset 1 for the given number of partitions.
func wideCommit(groupID, topic string, partitions int32) group.Commit {
	c := commit(groupID, topic, 1)
	for p := range partitions - 1 {
		c.Topics[0].Partitions = append(c.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p + 1, Offset: 1, LeaderEpoch: -1})
	}
	return c
}

// offset returns the committed offset of partition 0 of a topic, or -1.
func offset(t *testing.T, n *Node, groupID, topic string) int64 {
	t.Helper()
	req := kmsg.NewOffsetFetchRequestGroup()
	req.Group, req.MemberEpoch = groupID, -1
	req.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: []int32{0}}}
	return do[*kmsg.OffsetFetchResponseGroup](t, n, group.Fetch{OffsetFetchRequestGroup: &req}).Topics[0].Partitions[0].Offset
}

func TestCommitsSurviveCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(state.Index)
		n := openTest(t, b)
		for i := range 20 {
			do[*kmsg.OffsetCommitResponse](t, n, commit(fmt.Sprint("g", i), "t", int64(i)))
		}
		b = b.Crash()
		n.Close()
		n = openTest(t, b)
		defer func() { n.Close(); b.Close() }()
		for i := range 20 {
			if got := offset(t, n, fmt.Sprint("g", i), "t"); got != int64(i) {
				t.Errorf("g%d: %d", i, got)
			}
		}
		listed := 0
		done := make(chan struct{})
		n.EachGroup(group.List{}, func(rs []group.Response, err error) {
			for _, r := range rs {
				listed += len(r.([]kmsg.ListGroupsResponseGroup))
			}
			close(done)
		})
		<-done
		if listed != 20 {
			t.Errorf("%d groups are listed", listed)
		}
	})
}

func TestSessionTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(state.Index)
		n := openTest(t, b)
		defer func() { n.Close(); b.Close() }()
		req := kmsg.NewPtrJoinGroupRequest()
		req.Group, req.ProtocolType, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = "g", "consumer", 10_000, 10_000
		req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		start := time.Now()
		joined := do[*kmsg.JoinGroupResponse](t, n, group.Join{Client: group.Client{ID: "c", Host: "/h"}, JoinGroupRequest: req})
		if took := time.Since(start); joined.ErrorCode != 0 || took != 3*time.Second {
			t.Fatalf("joined after %s: %+v", took, joined)
		}
		members := func() int {
			return len(do[*kmsg.DescribeGroupsResponseGroup](t, n, group.Describe{Group: "g"}).Members)
		}
		time.Sleep(9 * time.Second) // in fake time
		if got := members(); got != 1 {
			t.Errorf("%d members before the session timeout", got)
		}
		time.Sleep(2 * time.Second)
		if got := members(); got != 0 {
			t.Errorf("%d members after the session timeout", got)
		}
	})
}

func TestDeleteTopicOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(state.Index)
		n := openTest(t, b)
		defer func() { n.Close(); b.Close() }()
		groups := []string{"b"}
		for i := range 2 * shards.InFlight * len(n.groups) {
			groups = append(groups, fmt.Sprint("g", i))
		}
		for _, g := range groups {
			do[*kmsg.OffsetCommitResponse](t, n, commit(g, "t", 1))
			do[*kmsg.OffsetCommitResponse](t, n, commit(g, "kept", 2))
		}
		deleted, err := n.DeleteTopicOffsets(map[string][16]byte{"t": {}})
		if err != nil || deleted != len(groups) {
			t.Fatalf("%d offsets, %v", deleted, err)
		}
		if got := offset(t, n, "b", "t"); got != -1 {
			t.Errorf("the deleted topic's offset is %d", got)
		}
		if got := offset(t, n, "b", "kept"); got != 2 {
			t.Errorf("the other topic's offset is %d", got)
		}
	})
}

// TestRetryAfterFailedAppend sends another request as soon as the first one has failed, as a client would. The shard
// must open again for the second request.
func TestRetryAfterFailedAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(state.Index)
		n := openTest(t, b)
		defer func() { n.Close(); b.Close() }()
		do[*kmsg.OffsetCommitResponse](t, n, commit("g", "t", 1))
		b.FailNext(errors.New("injected"), false)
		again := make(chan error, 1)
		n.Group(commit("g", "t", 2), func(_ group.Response, err error) {
			if !errors.Is(err, ErrNotCoordinator) {
				t.Errorf("the failed append returned %v", err)
			}
			n.Group(commit("g", "t", 3), func(_ group.Response, err error) { again <- err })
		})
		if err := <-again; err != nil {
			t.Error(err)
		}
		if got := offset(t, n, "g", "t"); got != 3 {
			t.Errorf("offset %d", got)
		}
	})
}

// TestQuarantine writes an unreadable record. Only its group must be unavailable.
func TestQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(state.Index)
		n := openTest(t, b)
		do[*kmsg.OffsetCommitResponse](t, n, commit("good", "t", 1))
		do[*kmsg.OffsetCommitResponse](t, n, commit("bad", "t", 1))
		n.Close()
		k := groupmeta.OffsetCommitKey{Group: "bad", Topic: "t", Partition: 7}
		key, err := k.AppendTo(nil)
		if err != nil {
			t.Fatal(err)
		}
		log, err := b.Open(ShardOf("bad", 4), func(storage.Offset, error) {})
		if err != nil {
			t.Fatal(err)
		}
		if err := log.Append([]storage.Record{{Key: key, Value: []byte{0, 3, 1}, Time: time.Now()}}); err != nil {
			t.Fatal(err)
		}
		n = openTest(t, b)
		defer func() { n.Close(); b.Close() }()
		if got := offset(t, n, "good", "t"); got != 1 {
			t.Errorf("the good group's offset is %d", got)
		}
		req := kmsg.NewOffsetFetchRequestGroup()
		req.Group, req.MemberEpoch = "bad", -1
		if got := do[*kmsg.OffsetFetchResponseGroup](t, n, group.Fetch{OffsetFetchRequestGroup: &req}); got.ErrorCode != 14 {
			t.Errorf("the bad group: %+v", got)
		}
		if got := n.Stats().Counters.Quarantined; got != 1 {
			t.Errorf("%d quarantined groups", got)
		}
	})
}

func TestCloseEndsPendingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(state.Index)
		n := openTest(t, b)
		b.Hold()
		replies := make(chan error, 1)
		n.Group(commit("g", "t", 1), func(_ group.Response, err error) { replies <- err })
		n.Close()
		if err := <-replies; !errors.Is(err, ErrNotCoordinator) {
			t.Errorf("a pending request returned %v", err)
		}
		n.Group(commit("g", "t", 1), func(_ group.Response, err error) { replies <- err })
		if err := <-replies; !errors.Is(err, ErrNotCoordinator) {
			t.Errorf("a request after Close returned %v", err)
		}
		b.Close()
	})
}

func TestClosedNodeReleasesItsState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		defer b.Close()
		n := openTest(t, b)
		for i := range 20 {
			do[*kmsg.OffsetCommitResponse](t, n, commit(fmt.Sprint("g", i), "t", 1))
		}
		synctest.Wait()
		groups, txns := weak.Make(n.groupTallies[0].machine), weak.Make(n.txnTallies[0].machine)
		n.Close()
		synctest.Wait()
		runtime.GC()
		if groups.Value() != nil || txns.Value() != nil {
			t.Error("the closed node keeps its state machines in memory")
		}
		if commits := n.Stats().Counters.OffsetCommits; commits != 20 {
			t.Errorf("the closed node has counted %d commits", commits)
		}
	})
}
