package moves_test

import (
	"context"
	"errors"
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
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/diskspace/diskspacetest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is a kcoord in front of a broker. Members must keep running through a move, so a second node with one shard
// coordinates the broker's groups. The fake broker answers all other requests.
type world struct {
	t      *testing.T
	disk   *memlog.Backend
	space  *diskspacetest.Disk
	kcoord *coordinator.Node
	broker *coordinator.Node
	config group.Config // for the next start of kcoord

	txns *txnBrokers // nil unless both nodes also coordinate transactions

	mu    sync.Mutex
	fake  *clustertest.Broker
	fault func(kmsg.Request) error // decides whether a request to the broker fails; may be nil

	// Set these while no request is in flight.
	delay  time.Duration // of each response
	rights int32         // the account's operations on classic groups, if the broker is asked for them
}

var topicID = [16]byte{1}

func newWorld(t *testing.T, txns *txnBrokers) *world {
	w := &world{t: t, txns: txns, disk: memlog.New(coordinator.Index), space: diskspacetest.New(t.Context(), 1<<30), config: group.Config{
		LegacyTxnCommit:   group.AllowLegacy,
		MaxSessionTimeout: time.Hour, MaxSize: 10, MetadataMaxChars: 4096, Retention: 3 * time.Hour, RetentionCheckInterval: time.Minute,
		Consumer: group.ConsumerConfig{
			Settings: group.ConsumerSettings{SessionTimeout: time.Hour, HeartbeatInterval: time.Second}, MaxSize: 10, Assignors: []string{"uniform"},
		},
	}}
	w.fake = clustertest.New()
	w.fake.MaxBatches = 3
	w.fake.Topics["t"] = clustertest.Topic{ID: topicID, Partitions: 1}
	w.fake.Topics[entity.Topic(entity.Txn)] = clustertest.Topic{Partitions: 1}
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
	if w.txns != nil {
		o.ProducerIDs, o.Brokers, o.Txn = w.txns, w.txns, txnConfig
	}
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

// brokerDisk copies the records of groups to the fake broker's log.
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
	log := &l.w.fake.Logs[0]
	for _, r := range recs {
		var b recordbatch.Builder
		b.Reset(log.End(), r.Txn)
		b.Append(r.Key, r.Value, 0)
		log.Batches = append(log.Batches, clustertest.Batch{Next: log.End() + 1, Bytes: recordbatch.Compress(nil, b.Finish())})
	}
	l.w.mu.Unlock()
	return l.Log.Append(recs)
}

// Send implements cluster.Sender.
func (w *world) Send(ctx context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if req.GetVersion() == 0 {
		req.SetVersion(req.MaxVersion())
	}
	w.mu.Lock()
	fault := w.fault
	w.mu.Unlock()
	defer time.Sleep(w.delay)
	if fault != nil {
		if err := fault(req); err != nil {
			return nil, err
		}
	}
	if resp := w.serveGroups(req); resp != nil {
		return resp, nil
	}
	if resp := w.serveTxns(req); resp != nil {
		return resp, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fake.Request(ctx, req)
}

// serveGroups passes a request about groups to the second node. It returns nil for other requests.
func (w *world) serveGroups(req kmsg.Request) kmsg.Response {
	switch r := req.(type) {
	case *kmsg.OffsetFetchRequest:
		resp := &kmsg.OffsetFetchResponse{Version: r.Version}
		for _, g := range r.Groups {
			resp.Groups = append(resp.Groups, *do[*kmsg.OffsetFetchResponseGroup](w.broker, group.Fetch{OffsetFetchRequestGroup: &g, RequireStable: r.RequireStable}))
		}
		return resp
	case *kmsg.DescribeGroupsRequest:
		resp := &kmsg.DescribeGroupsResponse{Version: r.Version}
		for _, id := range r.Groups {
			resp.Groups = append(resp.Groups, *do[*kmsg.DescribeGroupsResponseGroup](w.broker, group.Describe{Group: id}))
			if r.IncludeAuthorizedOperations {
				resp.Groups[len(resp.Groups)-1].AuthorizedOperations = w.rights
			}
		}
		return resp
	case *kmsg.ConsumerGroupDescribeRequest:
		resp := &kmsg.ConsumerGroupDescribeResponse{}
		for _, id := range r.Groups {
			resp.Groups = append(resp.Groups, *do[*kmsg.ConsumerGroupDescribeResponseGroup](w.broker, group.ConsumerDescribe{Group: id}))
		}
		return resp
	case *kmsg.DeleteGroupsRequest:
		deleted := do[group.GroupDeleted](w.broker, group.Delete{Group: r.Groups[0]})
		return &kmsg.DeleteGroupsResponse{Groups: []kmsg.DeleteGroupsResponseGroup{*deleted.DeleteGroupsResponseGroup}}
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return &do[*group.ConsumerReply](w.broker, group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: r}).ConsumerGroupHeartbeatResponse
	case *kmsg.OffsetCommitRequest:
		return do[kmsg.Response](w.broker, group.Commit{OffsetCommitRequest: r})
	case *kmsg.JoinGroupRequest:
		return do[kmsg.Response](w.broker, group.Join{JoinGroupRequest: r, MemberIDRequired: true})
	case *kmsg.HeartbeatRequest:
		return do[kmsg.Response](w.broker, group.Heartbeat{HeartbeatRequest: r})
	case *kmsg.LeaveGroupRequest:
		return do[kmsg.Response](w.broker, group.Leave{LeaveGroupRequest: r})
	}
	return nil
}

func try(n *coordinator.Node, req group.Request) (group.Response, error) {
	return wait.Reply(context.Background(), func(reply func(group.Response, error)) { n.Group(req, reply) })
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

var (
	take          = coordinator.MoveOptions{Kind: entity.Group, To: ownership.Kcoord}
	planTake      = coordinator.MoveOptions{Kind: entity.Group, To: ownership.Kcoord, DryRun: true}
	forceTake     = coordinator.MoveOptions{Kind: entity.Group, To: ownership.Kcoord, Force: true}
	giveBack      = coordinator.MoveOptions{Kind: entity.Group, To: ownership.Broker}
	planGiveBack  = coordinator.MoveOptions{Kind: entity.Group, To: ownership.Broker, DryRun: true}
	forceGiveBack = coordinator.MoveOptions{Kind: entity.Group, To: ownership.Broker, Force: true}
)

// run returns the last report of a command, as "status: detail".
func run(ctx context.Context, n *coordinator.Node, c coordinator.MoveOptions, id string) (result string) {
	if err := n.Move(ctx, []string{id}, c, func(r coordinator.MoveReport) { result = string(r.Status) + ": " + r.Detail }); err != nil {
		return "error: " + err.Error()
	}
	return result
}

var errDown = errors.New("the broker is down")
