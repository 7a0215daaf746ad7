package upgrade_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/metadataversion"
)

// TestRewriteWaitsForTransactions rewrites an offset while a newer one of the same partition is pending. The rewrite
// must wait, so that the newer offset wins when its transaction commits. The status must count only written records.
func TestRewriteWaitsForTransactions(t *testing.T) {
	t.Parallel()
	n, b, to := newDowngradeTest(t)
	do[*kmsg.OffsetCommitResponse](t, n, commit("g", "t", 5))
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Group, req.ProducerID, req.ProducerEpoch, req.Generation, req.TransactionalID = "g", 7, 0, -1, "x"
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 9, LeaderEpoch: -1}}}}
	if done := do[group.TxnCommitted](t, n, group.TxnCommit{TxnOffsetCommitRequest: req}); done.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v", done)
	}
	if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: to, Force: true}); err != nil {
		t.Fatal(err)
	}
	for s := n.Versions.RewriteStatus(); s.Waiting == 0; s = n.Versions.RewriteStatus() {
		if !s.Running {
			t.Fatalf("the rewrite did not wait: %+v", s)
		}
		runtime.Gosched()
	}
	if got := offset(t, n, "g", "t"); got != 5 {
		t.Errorf("before the transaction ends: offset %d", got)
	}
	if s := n.Versions.RewriteStatus(); s.Rewritten+s.Deleted != 0 {
		t.Errorf("the rewrite must wait, but the status is %+v", s)
	}
	if m := marker(t, n, "g", group.Marker{Producer: 7, Commit: true}); m.ErrorCode != 0 {
		t.Fatal(m)
	}
	n.Versions.AwaitRewrite()
	if got := offset(t, n, "g", "t"); got != 9 {
		t.Errorf("after the commit: offset %d", got)
	}
	if s := n.Versions.RewriteStatus(); s.Rewritten != 1 || s.Deleted != 0 {
		t.Errorf("one offset was rewritten, but the status is %+v", s)
	}
	n.Close()
	checkRewritten(t, b, to, nil)
	n = openNode(t, b, nil)
	if got := offset(t, n, "g", "t"); got != 9 {
		t.Errorf("after a restart: offset %d", got)
	}
	n.Close()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestGroupsAreServedDuringARewrite commits and fetches during a rewrite. Every acknowledged offset must be there
// afterwards.
func TestGroupsAreServedDuringARewrite(t *testing.T) {
	n, b, to := newDowngradeTest(t)
	const groups, offsets = 40, 50
	for g := range groups {
		for o := range offsets {
			do[*kmsg.OffsetCommitResponse](t, n, commit(fmt.Sprint("g", g), fmt.Sprint("t", o), 1))
		}
	}
	var served atomic.Int64
	var stop atomic.Bool
	var clients sync.WaitGroup
	last := make([]int64, groups)
	for g := range groups {
		clients.Go(func() {
			for at := int64(2); !stop.Load(); at++ {
				do[*kmsg.OffsetCommitResponse](t, n, commit(fmt.Sprint("g", g), "t0", at))
				last[g] = at
				if got := offset(t, n, fmt.Sprint("g", g), "t0"); got != at {
					t.Errorf("g%d: offset %d, but %d was acknowledged", g, got, at)
				}
				served.Add(1)
			}
		})
	}
	if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: to, Force: true}); err != nil {
		t.Fatal(err)
	}
	before := served.Load()
	n.Versions.AwaitRewrite()
	during := served.Load() - before
	stop.Store(true)
	clients.Wait()
	status := n.Versions.RewriteStatus()
	t.Logf("%d requests while %d records were rewritten", 2*during, status.Rewritten)
	if during == 0 || status.Rewritten < groups*(offsets-1) {
		t.Errorf("%d requests during %+v", during, status)
	}
	n.Close()
	checkRewritten(t, b, to, nil)
	n = openNode(t, b, nil)
	for g := range groups {
		if got := offset(t, n, fmt.Sprint("g", g), "t0"); got != last[g] {
			t.Errorf("g%d: offset %d after a restart, but %d was acknowledged", g, got, last[g])
		}
	}
	n.Close()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestCommitBetweenPlanAndDowngrade makes a plan, and then commits an offset that the downgrade would lose. The result
// must list the loss, and the checkpoint must contain the offset.
func TestCommitBetweenPlanAndDowngrade(t *testing.T) {
	b := openPebble(t, vfs.NewMem())
	inCheckpoint := 0
	n := openNode(t, b, func(string) (int64, error) {
		inCheckpoint = len(latestRecords(t, b))
		return 1, nil
	})
	to := metadataversion.TargetOf(metadataversion.V3_3_IV3)
	plans := 0
	res, err := n.Versions.Change(t.Context(), upgrade.Change{To: to, Force: true, Progress: func(p upgrade.Progress) {
		if p.Shards < p.Of {
			return
		}
		plans++
		if plans == 1 {
			req := commit("g", "t", 5)
			req.Topics[0].TopicID = [16]byte{1}
			do[*kmsg.OffsetCommitResponse](t, n, req)
		}
	}})
	if err != nil || !res.Plan.Lossy() || inCheckpoint != 1 {
		t.Errorf("%+v, %v, %d records in the checkpoint", res, err, inCheckpoint)
	}
	awaitRewrite(t, n)
	n.Close()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestStuckReport blocks the report of a rewrite. The status must name the problem until the report can be written, and
// the rewrite must then finish.
func TestStuckReport(t *testing.T) {
	t.Parallel()
	b := openPebble(t, vfs.NewMem())
	var folder string
	n := openNode(t, b, func(to string) (int64, error) {
		folder = filepath.Dir(to)
		return 1, os.WriteFile(folder, nil, 0o644)
	})
	req := commit("g", "t", 5)
	req.Topics[0].TopicID = [16]byte{1}
	do[*kmsg.OffsetCommitResponse](t, n, req)
	if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: metadataversion.TargetOf(metadataversion.V3_3_IV3), Force: true}); err != nil {
		t.Fatal(err)
	}
	for s := n.Versions.RewriteStatus(); s.Problem == ""; s = n.Versions.RewriteStatus() {
		if !s.Running {
			t.Fatalf("%+v", s)
		}
		runtime.Gosched()
	}
	if err := os.Remove(folder); err != nil {
		t.Fatal(err)
	}
	awaitRewrite(t, n)
	if s := n.Versions.RewriteStatus(); s.Lost["OffsetCommitValue topicId"] != 1 || len(readReport(t, s.Report)) != 1 {
		t.Errorf("%+v", s)
	}
	n.Close()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}
