package upgrade_test

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testShards = 3 // the number of shards of groups, and also of shards of transactional ids

// eachShard calls visit for each shard and its log.
func eachShard(visit func(metadataversion.Log, storage.ShardID)) {
	for id := range storage.ShardID(testShards) {
		visit(metadataversion.GroupLog, id)
		visit(metadataversion.TransactionsLog, coordinator.TxnShards+id)
	}
}

func openNode(t testing.TB, b storage.Backend, checkpoint func(string) (int64, error), changes ...func(*coordinator.Options)) *coordinator.Node {
	t.Helper()
	n, err := coordinator.Open(nodeOptions(t, b, checkpoint, changes...))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func nodeOptions(t testing.TB, b storage.Backend, checkpoint func(string) (int64, error), changes ...func(*coordinator.Options)) coordinator.Options {
	o := coordinator.Options{
		Backend: b, Shards: testShards, TxnShards: testShards, Log: zerolog.Nop(), Checkpoint: checkpoint, Downgrades: t.TempDir(),
		Group: group.Config{
			MinSessionTimeout: time.Second, MaxSessionTimeout: time.Hour, MaxSize: 1 << 20, MetadataMaxChars: 4096, LegacyTxnCommit: group.AllowLegacy,
			Retention: 1 << 60, RetentionCheckInterval: 1 << 60,
		},
		Txn: txn.Config{MaxTimeout: 1 << 60, Expiration: 1 << 60, RemoveInterval: 1 << 60, TransactionVersion: 2},
	}
	o.Group.Consumer.SessionTimeout = time.Hour
	for _, change := range changes {
		change(&o)
	}
	return o
}

func inFolder(downgrades string) func(*coordinator.Options) {
	return func(o *coordinator.Options) { o.Downgrades = downgrades }
}

// newDowngradeTest returns an empty node and 3.3.2 as the target. That release can read none of the records that the
// latest version writes.
func newDowngradeTest(t *testing.T) (n *coordinator.Node, b *pebblelog.Backend, to metadataversion.Target) {
	t.Helper()
	b = openPebble(t, vfs.NewMem())
	n = openNode(t, b, b.Checkpoint)
	to, err := metadataversion.ParseTarget("3.3.2")
	if err != nil {
		t.Fatal(err)
	}
	return n, b, to
}

// awaitRewrite waits until the running rewrite, if any, has finished all shards.
func awaitRewrite(t *testing.T, n *coordinator.Node) {
	t.Helper()
	if !n.Versions.RewriteStatus().Running {
		return
	}
	n.Versions.AwaitRewrite()
	if s := n.Versions.RewriteStatus(); s.Running || s.Problem != "" || len(s.Done) != s.Shards {
		t.Fatalf("%+v", s)
	}
}

func openPebble(t testing.TB, fs vfs.FS) *pebblelog.Backend {
	t.Helper()
	b, err := pebblelog.Open("data", coordinator.Index, pebblelog.Options{
		FS: fs, FoldBytes: 4 << 10, CacheBytes: 1 << 20, MemTableBytes: 256 << 10, Fatal: func(err error) { panic(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

type compactorBackend interface {
	storage.Backend
	storage.Compactor
}

// steppedBackend calls the function step wherever a crash would leave a different state on disk.
type steppedBackend struct {
	compactorBackend
	step func()
}

func (c steppedBackend) Open(id storage.ShardID, durable func(storage.Offset, error)) (storage.Log, error) {
	return c.compactorBackend.Open(id, func(end storage.Offset, err error) {
		c.step()
		durable(end, err)
	})
}

func (c steppedBackend) Purge(id storage.ShardID, forget func([]byte) bool) error {
	err := c.compactorBackend.Purge(id, forget)
	c.step()
	return err
}

// do sends a request to its group and waits for the response.
func do[T any](t *testing.T, n *coordinator.Node, req group.Request) T {
	t.Helper()
	return await[T](t, func(reply func(group.Response, error)) { n.Group(req, reply) })
}

// marker sends a marker to the shard of a group and waits for the response.
func marker(t *testing.T, n *coordinator.Node, groupID string, m group.Marker) group.Marked {
	t.Helper()
	partition := int32(coordinator.ShardOf(groupID, testShards))
	return await[group.Marked](t, func(reply func(group.Response, error)) { n.Marker(partition, m, reply) })
}

func await[T any](t *testing.T, send func(reply func(group.Response, error))) T {
	t.Helper()
	responses := make(chan T, 1)
	send(func(r group.Response, err error) {
		if err != nil {
			t.Error(err)
		}
		response, _ := r.(T)
		responses <- response
	})
	return <-responses
}

// commit returns a request that commits an offset for partition 0 of a topic.
func commit(groupID, topic string, offset int64) group.Commit {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation, req.RetentionTimeMillis = groupID, -1, -1
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	return group.Commit{OffsetCommitRequest: req}
}

// offset returns the committed offset of partition 0 of a topic, or -1.
func offset(t *testing.T, n *coordinator.Node, groupID, topic string) int64 {
	t.Helper()
	req := kmsg.NewOffsetFetchRequestGroup()
	req.Group, req.MemberEpoch = groupID, -1
	req.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: []int32{0}}}
	return do[*kmsg.OffsetFetchResponseGroup](t, n, group.Fetch{OffsetFetchRequestGroup: &req}).Topics[0].Partitions[0].Offset
}
