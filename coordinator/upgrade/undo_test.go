package upgrade_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// forceOldFormats downgrades to 3.3, and opens the checkpoint.
func forceOldFormats(t *testing.T, n *coordinator.Node, fs vfs.FS) *pebblelog.Backend {
	t.Helper()
	res, err := n.Versions.Change(t.Context(), upgrade.Change{To: metadataversion.TargetOf(metadataversion.V3_3_IV3), Force: true})
	if err != nil {
		t.Fatal(err)
	}
	awaitRewrite(t, n)
	checkpoint, err := pebblelog.Open(res.Checkpoint, coordinator.Index, pebblelog.Options{FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkpoint.Close() })
	return checkpoint
}

func undoAll(current, checkpoint *pebblelog.Backend) error {
	shards := map[storage.ShardID]metadataversion.Log{}
	eachShard(func(log metadataversion.Log, id storage.ShardID) { shards[id] = log })
	_, err := upgrade.Undo(current, checkpoint, coordinator.Index, shards)
	return err
}

// valuesOfGroup returns Kafka's live records of a group, by key.
func valuesOfGroup(t *testing.T, b *pebblelog.Backend, id string) map[string]string {
	t.Helper()
	shard, values := coordinator.ShardOf(id, testShards), map[string]string{}
	err := b.Latest(shard, func(_ storage.Offset, r storage.Record) error {
		if name, _ := coordinator.Index(shard, r.Key); string(name) == id && r.Value != nil {
			values[string(r.Key)] = string(r.Value)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return values
}

func TestUndoKeepsLaterChanges(t *testing.T) {
	fs := vfs.NewMem()
	b := openPebble(t, fs)
	defer b.Close()
	n := openNode(t, b, b.Checkpoint)
	for _, id := range []string{"idle", "ahead", "rewound", "pending"} {
		do[any](t, n, commit(id, "t", 5))
	}
	checkpoint := forceOldFormats(t, n, fs)
	for id, at := range map[string]int64{"ahead": 9, "rewound": 2, "new": 7} {
		c := commit(id, "t", at)
		c.Topics[0].Partitions[0].Timestamp = time.Now().Add(-time.Hour).UnixMilli() // the clock has gone back
		do[any](t, n, c)
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Group, req.ProducerID, req.Generation, req.TransactionalID = "pending", 7, -1, "x"
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 8}}}}
	do[any](t, n, group.TxnCommit{TxnOffsetCommitRequest: req})
	const label = "any.label"
	do[any](t, n, ownership.Write{Name: entity.Name{Kind: entity.Group, ID: "ahead"}, Records: []ownership.Record{{Label: label, Value: []byte("later")}}})
	n.Close()

	if err := errors.Join(undoAll(b, checkpoint), undoAll(b, checkpoint)); err != nil {
		t.Fatal(err)
	}
	if got, want := valuesOfGroup(t, b, "idle"), valuesOfGroup(t, checkpoint, "idle"); len(got) == 0 || !maps.Equal(got, want) {
		t.Errorf("the unchanged group has %q, want %q", got, want)
	}
	n = openNode(t, b, nil)
	defer n.Close()
	marker(t, n, "pending", group.Marker{Producer: 7, Commit: true})
	for id, want := range map[string]int64{"idle": 5, "ahead": 9, "rewound": 2, "new": 7, "pending": 8} {
		if got := offset(t, n, id, "t"); got != want {
			t.Errorf("group %s has offset %d, want %d", id, got, want)
		}
	}
	if got := do[group.Copied](t, n, group.Copy{Group: "ahead", Label: label}).Record; string(got) != "later" {
		t.Errorf("the private record is %q", got)
	}
	if got := n.Versions.Finalized().Target(); got != metadataversion.TargetOf(metadataversion.Latest) {
		t.Errorf("the version is %v", got)
	}
}

func TestEpochsDoNotRepeatAfterADowngrade(t *testing.T) {
	for _, method := range []string{"upgrade", "restore"} {
		t.Run(method, func(t *testing.T) {
			fs := vfs.NewMem()
			b := openPebble(t, fs)
			defer b.Close()
			n := openNode(t, b, b.Checkpoint, withConsumers)
			old := joinConsumer(t, n, "g", "zombie")
			checkpoint := forceOldFormats(t, n, fs)
			var err error
			if method == "upgrade" {
				_, err = n.Versions.Change(t.Context(), upgrade.Change{To: metadataversion.TargetOf(metadataversion.Latest)})
			}
			n.Close()
			if method == "restore" {
				err = undoAll(b, checkpoint)
			}
			if err != nil {
				t.Fatal(err)
			}
			n = openNode(t, b, nil, withConsumers)
			defer n.Close()
			if epoch := joinConsumer(t, n, "g", "zombie"); epoch <= old {
				t.Errorf("the member had the epoch %d, and now has %d", old, epoch)
			}
			if commitAs(t, n, "g", "zombie", old, 200) == nil {
				t.Error("a commit with the old epoch is accepted")
			}
		})
	}
}

// A large group takes several steps to delete. It gets one event, and an undo brings no member back. It refuses half a group.
func TestRemovalOfMembers(t *testing.T) {
	fs := vfs.NewCrashableMem()
	b := openPebble(t, fs)
	defer b.Close()
	var (
		mu      sync.Mutex
		isArmed bool
		crashes []*vfs.MemFS
	)
	arm := func(on bool) { mu.Lock(); isArmed = on; mu.Unlock() }
	n := openNode(t, steppedBackend{b, func() {
		mu.Lock()
		defer mu.Unlock()
		if isArmed {
			crashes = append(crashes, fs.CrashClone(vfs.CrashCloneCfg{}))
		}
	}}, func(dir string) (int64, error) {
		defer arm(true)
		return b.Checkpoint(dir)
	}, withConsumers, func(o *coordinator.Options) {
		o.History = coordinator.HistoryConfig{Enabled: true, Retention: time.Hour, MaxBytes: 1 << 30, SampleInterval: time.Hour}
	})
	defer n.Close()
	for i := range 70 {
		joinConsumer(t, n, "g", fmt.Sprint("m", i))
	}
	checkpoint := forceOldFormats(t, n, fs)
	arm(false)

	events, err := n.GroupHistory(t.Context(), "g", history.Query{Kinds: []history.Kind{history.Rebalanced}})
	events = slices.DeleteFunc(events, func(e history.Event) bool { return e.Rebalance.Cause != history.RemovedByDowngrade })
	if err != nil || len(events) != 1 || !slices.Contains(events[0].Rebalance.Left, "m0") {
		t.Errorf("the events of the downgrade: %+v, %v", events, err)
	}
	all := valuesOfGroup(t, checkpoint, "g")
	for i, crashed := range crashes {
		b := openPebble(t, crashed)
		left := len(valuesOfGroup(t, b, "g"))
		err := undoAll(b, checkpoint)
		if got := valuesOfGroup(t, b, "g"); len(got) != left || (err != nil) != (0 < left && left < len(all)) {
			t.Errorf("crash %d: %d of %d records: %v", i, len(got), len(all), err)
		}
		b.Close()
	}
}
