package coordinator

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/storage/memlog"
)

// signalled reports whether a watcher has a signal, and takes it.
func signalled(changed <-chan struct{}) bool {
	synctest.Wait()
	select {
	case <-changed:
		return true
	default:
		return false
	}
}

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(state.Index)
		n := openTest(t, b)
		defer func() { n.Close(); b.Close() }()
		changed, stop := n.Watch("g")
		other, stopOther := n.Watch("other")
		defer stopOther()
		do[*kmsg.OffsetCommitResponse](t, n, commit("g", "t", 1))
		if !signalled(changed) {
			t.Error("no signal for a new group")
		}
		do[*kmsg.OffsetCommitResponse](t, n, commit("g", "t", 2))
		do[*kmsg.DescribeGroupsResponseGroup](t, n, group.Describe{Group: "g"})
		if signalled(changed) {
			t.Error("a signal for a commit, which changes neither state nor members")
		}
		req := kmsg.NewPtrJoinGroupRequest()
		req.Group, req.ProtocolType, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = "g", "consumer", 10_000, 10_000
		req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		do[*kmsg.JoinGroupResponse](t, n, group.Join{Client: group.Client{ID: "c", Host: "/h"}, JoinGroupRequest: req})
		if !signalled(changed) || signalled(changed) {
			t.Error("several changes must leave one signal")
		}
		time.Sleep(time.Minute) // in fake time; the session times out
		if !signalled(changed) {
			t.Error("no signal for a removed member")
		}
		if signalled(other) {
			t.Error("a signal for another group")
		}
		stop()
		stop()
		do[group.GroupDeleted](t, n, group.Delete{Group: "g"})
		if signalled(changed) {
			t.Error("a signal after stop")
		}
		if w := &n.watched[n.groups.Partition("g")]; len(w.byGroup) > 1 {
			t.Errorf("%d groups are watched", len(w.byGroup))
		}
	})
}

func TestStatsAfterFailedAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(state.Index)
		n := openTest(t, b)
		defer func() { n.Close(); b.Close() }()
		changed, stop := n.Watch("g")
		defer stop()
		do[*kmsg.OffsetCommitResponse](t, n, commit("g", "t", 1))
		do[*kmsg.OffsetCommitResponse](t, n, commit("h", "t", 1))
		before := n.Stats()
		signalled(changed)
		b.FailNext(errors.New("disk"), false)
		failed := make(chan error, 1)
		n.Group(commit("g", "t", 2), func(_ group.Response, err error) { failed <- err })
		if err := <-failed; !errors.Is(err, ErrNotCoordinator) {
			t.Fatalf("a commit that was not appended: %v", err)
		}
		if !signalled(changed) {
			t.Error("no signal for a dropped machine")
		}
		do[*kmsg.OffsetCommitResponse](t, n, commit("g", "t", 3))
		after := n.Stats()
		if before.Counters.OffsetCommits != 2 || after.Counters.OffsetCommits != 4 { // the failed commit counts, too
			t.Errorf("%d commits, then %d", before.Counters.OffsetCommits, after.Counters.OffsetCommits)
		}
		if k := (group.Kind{Protocol: "classic", State: "Empty"}); after.Groups[k] != 2 {
			t.Errorf("groups: %v", after.Groups)
		}
		if after.Loads.Count != 5 || after.Open != 4 || after.Idle == 0 {
			t.Errorf("%+v", after)
		}
		if opened, all := n.Opened(); opened != 4 || all != 4 {
			t.Errorf("%d of %d are open", opened, all)
		}
	})
}

func TestConfigureAppliesToNewMachines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(state.Index)
		n := openTest(t, b)
		defer func() { n.Close(); b.Close() }()
		do[*kmsg.OffsetCommitResponse](t, n, commit("g", "t", 1))
		c := n.o.Group
		c.Retention = time.Minute
		n.Configure(c)
		time.Sleep(2*time.Minute + time.Second)
		synctest.Wait()
		if got := offset(t, n, "g", "t"); got != -1 {
			t.Errorf("offset %d has not expired", got)
		}
	})
}
