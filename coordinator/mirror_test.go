package coordinator

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
)

// mirrorTarget lets a node play the broker.
type mirrorTarget struct {
	t *testing.T
	n *Node
}

func (b mirrorTarget) Send(_ context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if req.GetVersion() == 0 {
		req.SetVersion(req.MaxVersion())
	}
	switch r := req.(type) {
	case *kmsg.FindCoordinatorRequest:
		resp := &kmsg.FindCoordinatorResponse{}
		for _, key := range r.CoordinatorKeys {
			resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key})
		}
		return resp, nil
	case *kmsg.OffsetFetchRequest:
		resp := &kmsg.OffsetFetchResponse{}
		for _, g := range r.Groups {
			resp.Groups = append(resp.Groups, *do[*kmsg.OffsetFetchResponseGroup](b.t, b.n, group.Fetch{OffsetFetchRequestGroup: &g}))
		}
		return resp, nil
	case *kmsg.DescribeGroupsRequest:
		resp := &kmsg.DescribeGroupsResponse{Version: r.Version}
		for _, id := range r.Groups {
			resp.Groups = append(resp.Groups, *do[*kmsg.DescribeGroupsResponseGroup](b.t, b.n, group.Describe{Group: id}))
		}
		return resp, nil
	case *kmsg.OffsetCommitRequest:
		return do[*kmsg.OffsetCommitResponse](b.t, b.n, group.Commit{OffsetCommitRequest: r}), nil
	case *kmsg.DeleteGroupsRequest:
		deleted := do[group.GroupDeleted](b.t, b.n, group.Delete{Group: r.Groups[0]})
		return &kmsg.DeleteGroupsResponse{Groups: []kmsg.DeleteGroupsResponseGroup{*deleted.DeleteGroupsResponseGroup}}, nil
	}
	return nil, cluster.ErrUnsupported
}

func newDisk(t *testing.T) storage.Backend {
	b := memlog.New(Index)
	t.Cleanup(func() { _ = b.Close() })
	return b
}

// openMirrored opens a node whose offsets expire after ten minutes. The broker keeps them for an hour.
func openMirrored(t *testing.T, b storage.Backend, broker *Node, isEnabled bool) *Node {
	n, err := Open(Options{
		Backend: b, Shards: 4, TxnShards: 1, Log: zerolog.Nop(), IdleMemory: 20 << 10,
		Group:   group.Config{MetadataMaxChars: 4096, Retention: 10 * time.Minute, RetentionCheckInterval: time.Minute, LegacyTxnCommit: group.AllowLegacy},
		Cluster: func() (cluster.Sender, func()) { return mirrorTarget{t, broker}, func() {} },
	})
	if err != nil {
		t.Fatal(err)
	}
	n.ConfigureMirror(MirrorConfig{Enabled: isEnabled, Interval: time.Second, Rate: 250})
	return n
}

func TestMirrorFollowsTheShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, disk := openTest(t, newDisk(t)), newDisk(t)
		defer broker.Close()
		n := openMirrored(t, disk, broker, true)
		defer func() { n.Close() }()
		expect := func(after time.Duration, want int64, why string) {
			t.Helper()
			<-time.After(after)
			if got := offset(t, broker, "g", "t"); got != want {
				t.Fatalf("%s: the broker has %d, want %d", why, got, want)
			}
		}
		<-time.After(5 * time.Second) // from now on, no sweep hides a change that was not reported
		do[any](t, n, commit("g", "t", 1))
		expect(2*time.Second, 1, "a commit")
		do[any](t, n, group.TxnCommit{TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
			Group: "g", ProducerID: 1, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 2}}}},
		}})
		expect(2*time.Second, 1, "a pending offset")
		if _, err := shards.Ask[group.Marked](n.groups[ShardOf("g", 4)], group.Request(group.Marker{Producer: 1, Commit: true})); err != nil {
			t.Fatal(err)
		}
		expect(2*time.Second, 2, "a marker")
		do[any](t, n, group.Delete{Group: "g"})
		expect(2*time.Second, -1, "a deletion")
		do[any](t, n, commit("g", "t", 3))
		expect(2*time.Second, 3, "a new group")
		expect(12*time.Minute, -1, "expiry")

		do[any](t, n, commit("g", "t", 4))
		expect(2*time.Second, 4, "a new group")
		n.ConfigureMirror(MirrorConfig{}) // it would copy a deletion at once
		synctest.Wait()
		do[any](t, n, group.Delete{Group: "g"})
		n.Close()
		n = openMirrored(t, disk, broker, false)
		expect(time.Minute, 4, "the mirror is off")
		if offset(t, n, "g", "t") != -1 {
			t.Error("the deleted group has come back")
		}
		n.ConfigureMirror(MirrorConfig{Enabled: true, Interval: time.Second, Rate: 250})
		expect(2*time.Second, -1, "a deletion before the start")
		for left, err := range (mirrorStore{n}).Groups() {
			if len(left) > 0 || err != nil {
				t.Errorf("records of %q are left: %v", left, err)
			}
		}
	})
}

func TestMirrorListsEachGroupInOnePart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := openTest(t, newDisk(t))
		defer broker.Close()
		n := openMirrored(t, newDisk(t), broker, true)
		defer n.Close()
		var want []string
		for i := range 40 {
			want = append(want, fmt.Sprintf("g%02d", i))
			do[any](t, n, commit(want[i], "t", 1))
		}
		time.Sleep(time.Minute) // for the notes
		for _, enough := range []int{1, 50, 1000} {
			var got []string
			parts := 0
			for part, err := range (mirrorStore{n}).parts(enough) {
				if err != nil {
					t.Fatal(err)
				}
				got, parts = append(got, part...), parts+1
			}
			slices.Sort(got)
			if !slices.Equal(got, want) || (parts == 1) != (enough == 1000) {
				t.Errorf("%d parts of %d have %q", parts, enough, got)
			}
		}
	})
}

func TestMirrorEvictsNoGroupInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, disk := openTest(t, newDisk(t)), newDisk(t)
		defer broker.Close()
		n := openMirrored(t, disk, broker, false)
		for i := range 100 {
			do[any](t, n, commit(fmt.Sprint("g", i), "t", 1))
		}
		n.Close()
		n = openMirrored(t, disk, broker, true)
		defer n.Close()
		offset(t, n, "g0", "t")
		<-time.After(10 * time.Second)
		n.groups[ShardOf("g0", 4)].Look(func(m shards.GroupMachine) {
			if !m.Has("g0") {
				t.Error("the sweep has evicted the only group in use")
			}
		})
		if stats := n.MirrorStats(); stats.Writes != 100 {
			t.Errorf("%+v", stats)
		}
	})
}

func TestMirrorSendsResetsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := openTest(t, newDisk(t))
		defer broker.Close()
		n := openMirrored(t, newDisk(t), broker, true)
		defer n.Close()
		n.ConfigureMirror(MirrorConfig{Enabled: true, Interval: time.Second, Rate: 5})
		for _, id := range []string{"ahead", "reset", "deleted"} {
			do[any](t, n, commit(id, "t", 10))
		}
		<-time.After(5 * time.Second)
		for i := range 100 {
			do[any](t, n, commit(fmt.Sprint("busy", i), "t", 1))
		}
		do[any](t, n, commit("ahead", "t", 11))
		do[any](t, n, commit("reset", "t", 11))
		do[any](t, n, commit("reset", "t", 9))
		do[any](t, n, group.Delete{Group: "deleted"})
		<-time.After(3 * time.Second)
		for id, want := range map[string]int64{"ahead": 10, "reset": 9, "deleted": -1} {
			if got := offset(t, broker, id, "t"); got != want {
				t.Errorf("%s has %d at the broker, want %d", id, got, want)
			}
		}
	})
}

// TestMirrorLoadsNoExpiredGroup has too little memory to keep an expired group until the mirror deletes its copy.
func TestMirrorLoadsNoExpiredGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups = 100
		broker, disk := openTest(t, newDisk(t)), newDisk(t)
		defer broker.Close()
		n := openMirrored(t, disk, broker, true)
		for i := range groups {
			do[any](t, n, commit(fmt.Sprint("g", i), "t", 1))
		}
		<-time.After(5 * time.Second)
		n.Close()
		<-time.After(20 * time.Minute)

		var loads atomic.Int64
		disk.(*memlog.Backend).OnLoad(func(_ string, read int) error {
			if read == 0 {
				loads.Add(1)
			}
			return nil
		})
		n = openMirrored(t, disk, broker, false)
		defer n.Close()
		<-time.After(time.Minute + time.Second)
		n.ConfigureMirror(MirrorConfig{Enabled: true, Interval: time.Second, Rate: 250})
		<-time.After(time.Minute)
		if left := offset(t, broker, "g0", "t"); left != -1 || loads.Load() != groups {
			t.Errorf("%d groups were loaded %d times, and the broker has the offset %d", groups, loads.Load(), left)
		}
	})
}
