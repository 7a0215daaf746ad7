package admin

import (
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
)

// harness has a coordinator, a fake cluster and the API in front of both.
type harness struct {
	*reflectionClient
	node      *coordinator.Node
	server    *Server
	cluster   *kfake.Cluster
	kadm      *kadm.Client
	apiBroker *Broker

	listsForeign atomic.Bool // the broker lists the transaction of writeForeign
}

// recordsFrom is the time of the first record of each partition. Each further record is one second later than the
// previous one.
var recordsFrom = time.UnixMilli(1_700_000_000_000)

// newHarness creates the topic "orders" with ten records in each of two partitions, and deletes the first two records
// of partition 0. It also creates an empty topic "empty".
func newHarness(t *testing.T) *harness {
	t.Helper()
	w := &harness{}
	var err error
	if w.cluster, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"), kfake.SeedTopics(1, "empty")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	w.kadm = kadm.NewClient(client)
	for i := range 10 {
		for p := range int32(2) {
			r := &kgo.Record{Topic: "orders", Partition: p, Value: []byte("v"), Timestamp: recordsFrom.Add(time.Duration(i) * time.Second)}
			if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	first := kadm.Offsets{}
	first.AddOffset("orders", 0, 2, -1)
	if _, err := w.kadm.DeleteRecords(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	w.node = openNode(t)
	w.apiBroker, err = NewBroker(kgo.SeedBrokers(w.cluster.ListenAddrs()[0]))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.apiBroker.Close)
	w.server = New(Options{
		Coordinator: w.node, CurrentNode: always(w.node), Versions: w.node.Versions, Broker: w.apiBroker, Node: &adminpb.DescribeNodeResponse{Listen: "here:1"},
	})
	w.reflectionClient = newReflectionClient(t, dial(t, w.server))
	return w
}

// always returns an Options.CurrentNode for one node.
func always(n *coordinator.Node) func() *coordinator.Node {
	return func() *coordinator.Node { return n }
}

func openNode(t *testing.T) *coordinator.Node {
	t.Helper()
	b := memlog.New(coordinator.Index)
	t.Cleanup(func() { b.Close() })
	return openNodeOn(t, b)
}

func openNodeOn(t *testing.T, b storage.Backend) *coordinator.Node {
	t.Helper()
	node, err := coordinator.Open(coordinator.Options{
		Backend: b, Shards: 2, Log: zerolog.Nop(), History: coordinator.HistoryConfig{Enabled: true}, Group: group.Config{
			MinSessionTimeout: time.Second, MaxSessionTimeout: time.Hour, MaxSize: 100, MetadataMaxChars: 4096,
			Retention: time.Hour, RetentionCheckInterval: time.Minute,
		},
		// The field Brokers is not set, so only markers for groups are written. Transactions with records stay in
		// PrepareCommit or PrepareAbort.
		TxnShards: 2, ProducerIDs: &producerIDs{}, Txn: txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Hour, TransactionVersion: 2},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node
}

func ask[T any](t *testing.T, n *coordinator.Node, req group.Request) T {
	t.Helper()
	r, err := inspect.AskGroup[T](t.Context(), n, req)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// commit commits a group's offset for a partition of the topic "orders".
func (w *harness) commit(id string, partition int32, offset int64) {
	w.t.Helper()
	w.commitTo(id, "orders", partition, offset)
}

func (w *harness) commitTo(id, topic string, partition int32, offset int64) {
	w.t.Helper()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation, req.RetentionTimeMillis = id, -1, -1
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{
		{Partition: partition, Offset: offset, LeaderEpoch: -1},
	}}}
	resp := ask[*kmsg.OffsetCommitResponse](w.t, w.node, group.Commit{OffsetCommitRequest: req})
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
		w.t.Fatalf("commit: code %d", code)
	}
}

// join creates a stable group with one member and returns the member's id. All partitions of the topic "orders" are
// assigned to the member.
func (w *harness) join(id string) string {
	w.t.Helper()
	return w.joinWith(id, kmsg.ConsumerMemberAssignmentTopic{Topic: "orders", Partitions: []int32{0, 1}})
}

func joinRequest(id string) *kmsg.JoinGroupRequest {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.ProtocolType, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = id, "consumer", 60_000, 60_000
	instance := "i-" + rand.Text()
	req.InstanceID = &instance
	req.Protocols = []kmsg.JoinGroupRequestProtocol{
		{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{"orders"}}).AppendTo(nil)},
	}
	return req
}

func (w *harness) joinWith(id string, assignment ...kmsg.ConsumerMemberAssignmentTopic) string {
	w.t.Helper()
	joined := ask[*kmsg.JoinGroupResponse](w.t, w.node, group.Join{Client: group.Client{ID: "c", Host: "/10.0.0.7"}, JoinGroupRequest: joinRequest(id)})
	if joined.ErrorCode != 0 {
		w.t.Fatalf("join: code %d", joined.ErrorCode)
	}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.Generation, sync.MemberID = id, joined.Generation, joined.MemberID
	assigned := kmsg.ConsumerMemberAssignment{Topics: assignment}
	sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: assigned.AppendTo(nil)}}
	if synced := ask[*kmsg.SyncGroupResponse](w.t, w.node, group.Sync{SyncGroupRequest: sync}); synced.ErrorCode != 0 {
		w.t.Fatalf("sync: code %d", synced.ErrorCode)
	}
	return joined.MemberID
}

func (w *harness) leave(id, member string) {
	w.t.Helper()
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = id
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: member}}
	if left := ask[*kmsg.LeaveGroupResponse](w.t, w.node, group.Leave{LeaveGroupRequest: req}); left.ErrorCode != 0 {
		w.t.Fatalf("leave: code %d", left.ErrorCode)
	}
}

// offsets returns the committed offsets of a group as text, such as "orders-0=5 ".
func (w *harness) offsets(id string) string {
	w.t.Helper()
	offsets, err := inspect.OwnOffsets(w.t.Context(), w.node, id)
	if err != nil {
		w.t.Fatal(err)
	}
	var out string
	for _, o := range offsets {
		out += fmt.Sprintf("%s-%d=%d ", o.Topic, o.Partition, o.Offset)
	}
	return out
}
