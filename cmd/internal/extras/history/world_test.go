package history

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// world is a node with its admin API. Its groups read the partition t-0. The disk and the broker outlive a run.
type world struct {
	fs           vfs.FS
	isHistoryOff bool
	topic        string   // of the next commits to kcoord
	leaderEpoch  int32    // of the next commits
	topicID      [16]byte // of the next commits to kcoord
	clientID     string   // if it is set, each commit to kcoord has it, and a new connection
	connections  uint64
	afterRead    func(id string) // is called after each read of a group's events; set it before a run

	mu     sync.Mutex
	broker *clustertest.Broker // nil if kcoord owns the groups

	t      *testing.T
	node   *coordinator.Node
	api    cli.API
	topics *kfake.Cluster
}

func newWorld(isWatching bool) *world {
	w := &world{fs: vfs.NewMem(), topic: "t", leaderEpoch: -1}
	if isWatching {
		w.broker = clustertest.New()
		w.broker.Topics["t"] = clustertest.Topic{Partitions: 1}
	}
	return w
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func advance(by time.Duration) { <-time.After(by) }

// pipeListener has the kind of address that kfake needs. Nothing listens there.
type pipeListener struct{ *bufconn.Listener }

func (pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

// run starts kcoord at a time after the start of a new bubble, so the clock of the next run can be earlier.
func (w *world) run(t *testing.T, at time.Duration, steps func()) {
	synctest.Test(t, func(t *testing.T) {
		advance(at)
		log := must(pebblelog.Open("data", coordinator.Index, pebblelog.Options{
			IndexVersion: coordinator.IndexVersion, IsDisposable: coordinator.IsDisposable, FS: w.fs, MemTableBytes: 1 << 20, CacheBytes: 1 << 20,
		}))
		defer log.Close()
		o := coordinator.Options{
			Backend: log, Shards: 2, TxnShards: 1, Log: zerolog.Nop(), History: coordinator.HistoryConfig{Enabled: !w.isHistoryOff},
			Group: group.Config{MetadataMaxChars: 4096, Retention: 24 * time.Hour, RetentionCheckInterval: time.Hour},
		}
		if w.afterRead != nil {
			o.Backend = observedBackend{log, w.afterRead}
		}
		if w.broker != nil {
			o.Watch, o.Cluster = true, func() (cluster.Sender, func()) { return w, func() {} }
		}
		w.t, w.node = t, must(coordinator.Open(o))
		defer w.node.Close()

		toTopics, toAdmin := bufconn.Listen(1<<16), bufconn.Listen(1<<16)
		listen := func(_, _ string) (net.Listener, error) { return pipeListener{toTopics}, nil }
		topics := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.ListenFn(listen)))
		defer topics.Close()
		w.topics = topics
		broker := must(admin.NewBroker(kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) { return toTopics.DialContext(ctx) })))
		defer broker.Close()
		server := admin.New(admin.Options{Coordinator: w.node, Broker: broker, CurrentNode: func() *coordinator.Node { return w.node }})
		go server.Serve(toAdmin)
		defer server.Drain(t.Context())
		conn := must(grpc.NewClient("passthrough:///admin", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return toAdmin.DialContext(ctx) })))
		defer conn.Close()
		w.api = cli.API{HistoryClient: adminpb.NewHistoryClient(conn), OffsetsClient: adminpb.NewOffsetsClient(conn), GroupsClient: adminpb.NewGroupsClient(conn)}
		advance(time.Second)
		steps()
		advance(2 * time.Second)
	})
}

// Send implements cluster.Sender.
func (w *world) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	if _, isFetch := req.(*kmsg.FetchRequest); isFetch {
		if err := wait.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.broker.Send(ctx, node, req)
}

// commit commits without a member.
func (w *world) commit(id string, offset int64) {
	if w.broker == nil {
		req := group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
			Group: id, Generation: -1, RetentionTimeMillis: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: w.topic, TopicID: w.topicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: w.leaderEpoch}},
			}},
		}}
		var sent group.Request = req
		if w.clientID != "" {
			w.connections++
			sent = &group.CommitBy{Commit: req, Sender: group.NewSender(history.Actor{ClientID: w.clientID}, w.connections)}
		}
		must(wait.Reply(w.t.Context(), func(reply func(group.Response, error)) { w.node.Group(sent, reply) }))
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.broker.Offsets[id] = clustertest.OffsetsOf(cluster.Offset{Topic: "t", Offset: offset, LeaderEpoch: w.leaderEpoch})
	log, now := &w.broker.Logs[0], time.Now().UnixMilli()
	key := must((&groupmeta.OffsetCommitKey{Group: id, Topic: "t"}).AppendTo(nil))
	value := must((&groupmeta.OffsetCommitValue{Offset: offset, LeaderEpoch: w.leaderEpoch, CommitTimestamp: now}).AppendTo(nil, 3))
	header := recordbatch.Header{BaseOffset: log.End(), ProducerID: -1, BaseTimestamp: now, MaxTimestamp: now}
	batch := recordbatch.Encode(nil, header, []recordbatch.Record{{Offset: log.End(), Timestamp: now, Key: key, Value: value, Headers: []byte{0}}})
	log.Batches = append(log.Batches, clustertest.Batch{Next: log.End() + 1, Bytes: batch})
}

// consume lets groups reach an offset in small steps.
func (w *world) consume(offset int64, ids ...string) {
	for next := offset - 8; next <= offset; next++ {
		for _, id := range ids {
			w.commit(id, next)
		}
		advance(time.Second)
	}
}

// reset changes kcoord's groups with one command, and the broker's like another tool.
func (w *world) reset(from, to int64, ids ...string) {
	command := cli.NewCommand(len(ids))
	for _, id := range ids {
		if w.broker != nil {
			w.commit(id, to)
			continue
		}
		plan := &adminpb.OffsetsPlan{Group: id, Command: command, Changes: []*adminpb.OffsetChange{{Topic: "t", Current: &from, New: &to}}}
		must(w.api.ApplyOffsets(w.t.Context(), plan))
	}
	advance(2 * time.Second)
}

func undo() *adminpb.PlanRestoreRequest {
	return &adminpb.PlanRestoreRequest{Broker: true, Target: &adminpb.PlanRestoreRequest_Undo{Undo: true}}
}

func restoreTo(at time.Time) *adminpb.PlanRestoreRequest {
	return &adminpb.PlanRestoreRequest{Broker: true, Target: &adminpb.PlanRestoreRequest_AtMs{AtMs: at.UnixMilli()}}
}

func forced(req *adminpb.PlanRestoreRequest) *adminpb.PlanRestoreRequest {
	req.Force = true
	return req
}

// expect checks the plan for the group "a".
func (w *world) expect(req *adminpb.PlanRestoreRequest, want string) {
	w.t.Helper()
	req.Group = "a"
	resp, err := w.api.PlanRestore(w.t.Context(), req)
	w.check(&manyPlans{plans: []*adminpb.OffsetsPlan{resp.GetPlan()}}, err, want)
}

func (w *world) expectMany(req *adminpb.PlanRestoresRequest, want string) {
	w.t.Helper()
	var m manyPlans
	w.check(&m, m.receive(w.t.Context(), w.api, req), want)
}

// wrongClock stands for a refusal because of the clock.
const wrongClock = "a clock has gone back"

// check compares a result with a text like "a=20 b=20 -c", where the group c is left out.
func (w *world) check(m *manyPlans, err error, want string) {
	w.t.Helper()
	var got []string
	for _, plan := range m.plans {
		for _, c := range plan.GetChanges() {
			got = append(got, fmt.Sprint(plan.GetGroup(), "=", c.GetNew()))
		}
	}
	for _, line := range m.failures {
		got = append(got, "-"+strings.Split(line, `"`)[1])
	}
	if status.Code(err) == codes.FailedPrecondition && strings.Contains(err.Error(), wrongClock) {
		got = append(got, wrongClock)
	}
	if strings.Join(got, " ") != want {
		w.t.Errorf("got %q, want %q; error: %v, failures: %q", got, want, err, m.failures)
	}
}
