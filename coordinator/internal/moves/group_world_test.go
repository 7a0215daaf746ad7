package moves_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/diskspace/diskspacetest"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/ownership"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is a kcoord in front of a broker. Another node with a single shard plays the broker.
type world struct {
	t      *testing.T
	disk   *memlog.Backend
	space  *diskspacetest.Disk
	kcoord *coordinator.Node
	broker *coordinator.Node
	config group.Config // for the next start of kcoord

	mu      sync.Mutex
	batches [][]byte                 // the broker's __consumer_offsets; each has one record
	fetched int                      // batches
	fault   func(kmsg.Request) error // decides whether a request to the broker fails; may be nil
	txnID   string                   // the broker's transactional id for all producers
	limits  map[string]string        // the settings that the broker shows
}

var topicID = [16]byte{1}

func newWorld(t *testing.T) *world {
	w := &world{t: t, disk: memlog.New(coordinator.Index), space: diskspacetest.New(t.Context(), 1<<30), config: group.Config{
		LegacyTxnCommit:   group.AllowLegacy,
		MaxSessionTimeout: time.Hour, MaxSize: 10, MetadataMaxChars: 4096, Retention: 3 * time.Hour, RetentionCheckInterval: time.Minute,
		Consumer: group.ConsumerConfig{
			Settings: group.ConsumerSettings{SessionTimeout: time.Hour, HeartbeatInterval: time.Second}, MaxSize: 10, Assignors: []string{"uniform"},
		},
	}}
	disk := brokerDisk{memlog.New(coordinator.Index), w}
	w.broker = w.open(coordinator.Options{Backend: disk})
	w.start()
	t.Cleanup(func() {
		w.kcoord.Close()
		w.broker.Close()
		w.must(errors.Join(w.disk.Close(), disk.Close()))
	})
	return w
}

func (w *world) open(o coordinator.Options) *coordinator.Node {
	catalog := group.NewCatalog(1, []group.Topic{{Name: "t", ID: topicID, Partitions: 1}})
	o.Shards, o.TxnShards, o.Group, o.Log, o.Catalog = 1, 1, w.config, zerolog.Nop(), func() *group.Catalog { return catalog }
	n, err := coordinator.Open(o)
	if err != nil {
		w.t.Fatal(err)
	}
	return n
}

// start starts kcoord. Its mirror is off.
func (w *world) start() {
	w.kcoord = w.open(coordinator.Options{Backend: w.disk, Space: w.space.Disk, Cluster: func() (cluster.Sender, func()) { return w, func() {} }})
}

func (w *world) failWith(fault func(kmsg.Request) error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fault = fault
}

// brokerDisk copies the records of groups to world.batches.
type brokerDisk struct {
	storage.Backend
	w *world
}

type brokerLog struct {
	storage.Log
	w *world
}

func (d brokerDisk) Open(id storage.ShardID, durable func(storage.Offset, error)) (storage.Log, error) {
	log, err := d.Backend.Open(id, durable)
	if id == 0 {
		log = brokerLog{log, d.w}
	}
	return log, err
}

func (l brokerLog) Append(recs []storage.Record) error {
	l.w.mu.Lock()
	for _, r := range recs {
		var b recordbatch.Builder
		b.Reset(int64(len(l.w.batches)), r.Txn)
		b.Append(r.Key, r.Value, 0)
		l.w.batches = append(l.w.batches, recordbatch.Compress(nil, b.Finish()))
	}
	l.w.mu.Unlock()
	return l.Log.Append(recs)
}

// Send implements cluster.Sender.
func (w *world) Send(_ context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if req.GetVersion() == 0 {
		req.SetVersion(req.MaxVersion())
	}
	w.mu.Lock()
	fault := w.fault
	w.mu.Unlock()
	if fault != nil {
		if err := fault(req); err != nil {
			return nil, err
		}
	}
	if resp := w.serveCluster(req); resp != nil {
		return resp, nil
	}
	return w.serveGroups(req)
}

func (w *world) serveCluster(req kmsg.Request) kmsg.Response {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch r := req.(type) {
	case *kmsg.MetadataRequest:
		resp := &kmsg.MetadataResponse{Brokers: make([]kmsg.MetadataResponseBroker, 1)}
		for _, t := range r.Topics {
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: t.Topic, Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)})
		}
		return resp
	case *kmsg.FindCoordinatorRequest:
		resp := &kmsg.FindCoordinatorResponse{}
		for _, key := range r.CoordinatorKeys {
			resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key})
		}
		return resp
	case *kmsg.DescribeConfigsRequest:
		var resource kmsg.DescribeConfigsResponseResource
		for name, value := range w.limits {
			resource.Configs = append(resource.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
		}
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{resource}}
	case *kmsg.ListOffsetsRequest:
		var p kmsg.ListOffsetsResponseTopicPartition
		if r.Topics[0].Partitions[0].Timestamp == -1 {
			p.Offset = int64(len(w.batches))
		}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}}
	case *kmsg.FetchRequest:
		from := int(r.Topics[0].Partitions[0].FetchOffset)
		batches := w.batches[from:min(from+3, len(w.batches))]
		w.fetched += len(batches)
		p := kmsg.FetchResponseTopicPartition{RecordBatches: slices.Concat(batches...)}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{p}}}}
	case *kmsg.ListTransactionsRequest:
		resp := &kmsg.ListTransactionsResponse{}
		if w.txnID != "" {
			resp.TransactionStates = []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: w.txnID}}
		}
		return resp
	case *kmsg.DescribeTransactionsRequest:
		return &kmsg.DescribeTransactionsResponse{TransactionStates: []kmsg.DescribeTransactionsResponseTransactionState{{TransactionalID: w.txnID}}}
	}
	return nil
}

func (w *world) serveGroups(req kmsg.Request) (kmsg.Response, error) {
	switch r := req.(type) {
	case *kmsg.OffsetFetchRequest:
		resp := &kmsg.OffsetFetchResponse{Version: r.Version}
		for _, g := range r.Groups {
			resp.Groups = append(resp.Groups, *do[*kmsg.OffsetFetchResponseGroup](w.broker, group.Fetch{OffsetFetchRequestGroup: &g}))
		}
		return resp, nil
	case *kmsg.DescribeGroupsRequest:
		resp := &kmsg.DescribeGroupsResponse{Version: r.Version}
		for _, id := range r.Groups {
			resp.Groups = append(resp.Groups, *do[*kmsg.DescribeGroupsResponseGroup](w.broker, group.Describe{Group: id}))
		}
		return resp, nil
	case *kmsg.ConsumerGroupDescribeRequest:
		resp := &kmsg.ConsumerGroupDescribeResponse{}
		for _, id := range r.Groups {
			resp.Groups = append(resp.Groups, *do[*kmsg.ConsumerGroupDescribeResponseGroup](w.broker, group.ConsumerDescribe{Group: id}))
		}
		return resp, nil
	case *kmsg.DeleteGroupsRequest:
		deleted := do[group.GroupDeleted](w.broker, group.Delete{Group: r.Groups[0]})
		return &kmsg.DeleteGroupsResponse{Groups: []kmsg.DeleteGroupsResponseGroup{*deleted.DeleteGroupsResponseGroup}}, nil
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return &do[*group.ConsumerReply](w.broker, group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: r}).ConsumerGroupHeartbeatResponse, nil
	case *kmsg.OffsetCommitRequest:
		return do[kmsg.Response](w.broker, group.Commit{OffsetCommitRequest: r}), nil
	case *kmsg.JoinGroupRequest:
		return do[kmsg.Response](w.broker, group.Join{JoinGroupRequest: r, MemberIDRequired: true}), nil
	case *kmsg.HeartbeatRequest:
		return do[kmsg.Response](w.broker, group.Heartbeat{HeartbeatRequest: r}), nil
	case *kmsg.LeaveGroupRequest:
		return do[kmsg.Response](w.broker, group.Leave{LeaveGroupRequest: r}), nil
	}
	return nil, cluster.ErrUnsupported
}

func try(n *coordinator.Node, req group.Request) (resp group.Response, err error) {
	done := make(chan struct{})
	n.Group(req, func(r group.Response, e error) { resp, err = r, e; close(done) })
	<-done
	return resp, err
}

func do[T any](n *coordinator.Node, req group.Request) T {
	resp, err := try(n, req)
	if err != nil {
		panic(err)
	}
	return resp.(T)
}

// owner returns the node that serves a group, as for a member's request that passes through kcoord.
func (w *world) owner(id, member string) *coordinator.Node {
	for range 100 {
		answer, _ := w.kcoord.Owner(w.t.Context(), ownership.Question{Name: entity.Name{ID: id}, Asker: member})
		switch answer.Owner {
		case ownership.Kcoord:
			return w.kcoord
		case ownership.Broker:
			return w.broker
		}
	}
	w.t.Fatalf("nobody serves group %s", id)
	return nil
}

// member is the only member of a group.
type member struct {
	group, id  string
	generation int32
	isConsumer bool
}

// join creates a stable group at a node.
func join(n *coordinator.Node, id string, isConsumer bool) member {
	if isConsumer {
		r := &kmsg.ConsumerGroupHeartbeatRequest{Group: id, MemberID: "m", SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
		return member{id, "m", do[*group.ConsumerReply](n, group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: r}).MemberEpoch, true}
	}
	joined := do[*kmsg.JoinGroupResponse](n, member{group: id}.joinRequest())
	do[any](n, group.Sync{SyncGroupRequest: &kmsg.SyncGroupRequest{Group: id, MemberID: joined.MemberID, Generation: joined.Generation}})
	return member{id, joined.MemberID, joined.Generation, false}
}

func (m member) joinRequest() group.Join {
	return group.Join{Client: group.Client{ID: "c", Host: "/h"}, JoinGroupRequest: &kmsg.JoinGroupRequest{
		Group: m.group, MemberID: m.id, ProtocolType: "connect", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p"}},
		SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 600_000,
	}}
}

// rejoinRequest returns the request with which the member shows that it has no partitions.
func (m member) rejoinRequest() group.Request {
	if m.isConsumer {
		return group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: &kmsg.ConsumerGroupHeartbeatRequest{
			Group: m.group, MemberID: m.id, MemberEpoch: m.generation, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}}
	}
	return m.joinRequest()
}

func (m member) commit(n *coordinator.Node, offset int64) error {
	resp, err := try(n, group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
		Version: 9, Group: m.group, MemberID: m.id, Generation: m.generation, RetentionTimeMillis: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}},
	}})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

// outsider returns a client that commits without a member.
func outsider(id string) member { return member{group: id, generation: -1} }

func commitInTxn(n *coordinator.Node, id string, offset int64) {
	do[any](n, group.TxnCommit{TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		Group: id, ProducerID: 7, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}},
	}})
}

func endTxn(n *coordinator.Node, isCommit bool) {
	done := make(chan struct{})
	n.Marker(0, group.Marker{Producer: 7, Commit: isCommit}, func(group.Response, error) { close(done) })
	<-done
}

func offsetAt(n *coordinator.Node, id string) int64 {
	r := &kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}}
	return do[*kmsg.OffsetFetchResponseGroup](n, group.Fetch{OffsetFetchRequestGroup: r}).Topics[0].Partitions[0].Offset
}

func membersAt(n *coordinator.Node, id string) int {
	return len(do[group.Observed](n, group.Observe{Group: id}).Members)
}

type command func(n *coordinator.Node, ctx context.Context, ids []string, dryRun bool, report func(coordinator.MoveReport)) error

var take, giveBack command = (*coordinator.Node).TakeGroups, (*coordinator.Node).GiveBackGroups

// run returns the last report of a command, as "status: detail".
func run(ctx context.Context, n *coordinator.Node, c command, id string) (result string) {
	if err := c(n, ctx, []string{id}, false, func(r coordinator.MoveReport) { result = string(r.Status) + ": " + r.Detail }); err != nil {
		return "error: " + err.Error()
	}
	return result
}

var errDown = errors.New("the broker is down")
