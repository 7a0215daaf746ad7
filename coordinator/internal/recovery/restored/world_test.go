package restored_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// offsets are the offsets of a group, by partition of the topic t.
type offsets map[int32]int64

// broker is the state that a test gives the fake broker.
type broker struct {
	offsets   map[string]offsets
	members   map[string]bool              // of classic groups
	groups    map[string]clustertest.Group // any others
	txns      map[string]kmsg.DescribeTransactionsResponseTransactionState
	committed time.Time // of all offsets

	isDown, lacksTopics, isStarting    bool
	deniesNames, deniesLog, hidesTopic bool
}

// disk is a backend that knows whether it was restored.
type disk struct {
	*memlog.Backend
	isRestored *bool
}

func (d disk) Restored() (bool, error) { return *d.isRestored, nil }
func (d disk) ForgetRestore() error    { *d.isRestored = false; return nil }

// world is a kcoord in front of a broker. Its mirror does not run.
type world struct {
	*coordinator.Node
	t           *testing.T
	disk        disk
	isAlone     bool // the next start has no broker
	backedUp    time.Time
	isLatest    bool
	producerIDs atomic.Int64

	mu     sync.Mutex
	broker broker
	fake   *clustertest.Broker // has the state in broker
	log    bytes.Buffer

	inFlight, mostInFlight int
}

func inWorld(t *testing.T, name string, test func(w *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, disk: disk{memlog.New(coordinator.Index), new(false)}, isAlone: true, broker: broker{
				offsets: map[string]offsets{}, members: map[string]bool{}, txns: map[string]kmsg.DescribeTransactionsResponseTransactionState{},
			}}
			w.fake = w.broker.newFake()
			w.start()
			w.isAlone = false
			defer func() { w.Close(); w.must(w.disk.Close()); <-time.After(time.Minute) }()
			test(w)
		})
	})
}

func (w *world) start() {
	catalog := group.NewCatalog(1, []group.Topic{{Name: "t", ID: [16]byte{1}, Partitions: 2}})
	o := coordinator.Options{
		Backend: w.disk, Shards: 2, TxnShards: 2, IdleMemory: 16 << 10, Log: zerolog.New(w), ProducerIDs: w, Catalog: func() *group.Catalog { return catalog },
		Txn: txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Second, Expiration: 24 * time.Hour, RemoveInterval: time.Hour, TransactionVersion: 2},
		Group: group.Config{
			MaxSessionTimeout: time.Hour, MaxSize: 10, MetadataMaxChars: 100, Retention: 24 * time.Hour, RetentionCheckInterval: time.Hour,
			Consumer: group.ConsumerConfig{
				Settings: group.ConsumerSettings{SessionTimeout: time.Hour, HeartbeatInterval: time.Second}, MaxSize: 10, Assignors: []string{"uniform"},
			},
		},
	}
	o.RestoredUntil, o.RestoredIsLatest = w.backedUp, w.isLatest
	if !w.isAlone {
		o.Cluster = func() (cluster.Sender, func()) { return w, func() {} }
	}
	var err error
	w.Node, err = coordinator.Open(o)
	w.must(err)
}

// restart starts kcoord again with all that was durable.
func (w *world) restart() { w.restartAfter(func() {}) }

// restartAfter is like restart, and calls a function while kcoord is stopped.
func (w *world) restartAfter(meanwhile func()) {
	synctest.Wait()
	old := w.disk.Backend
	w.disk.Backend = old.Durable()
	w.Close()
	w.must(old.Close())
	meanwhile()
	w.start()
}

// restore treats the present state as a backup, and restores it after the broker has changed.
func (w *world) restore(change func(b *broker)) {
	w.backedUp = time.Now()
	<-time.After(time.Second)
	w.change(func(b *broker) { b.committed = time.Now() })
	w.change(change)
	*w.disk.isRestored = true
	w.restart()
}

func (w *world) change(change func(b *broker)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.broker)
	w.fake = w.broker.newFake()
}

func (w *world) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.Write(line)
}

func (w *world) expectLog(text string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !strings.Contains(w.log.String(), text) {
		w.t.Errorf("the log lacks %q:\n%.3000s", text, &w.log)
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// Fresh implements coordinator.ProducerIDs.
func (w *world) Fresh(context.Context, int) ([]txn.ProducerID, error) {
	return []txn.ProducerID{txn.ProducerID(w.producerIDs.Add(1))}, nil
}

// Send implements cluster.Sender. Each request takes a millisecond.
func (w *world) Send(ctx context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	w.mu.Lock()
	w.inFlight++
	w.mostInFlight = max(w.mostInFlight, w.inFlight)
	w.mu.Unlock()
	<-time.After(time.Millisecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inFlight--
	if w.broker.isDown {
		return nil, errors.New("the broker is down")
	}
	return w.fake.Request(ctx, req)
}

func (b *broker) newFake() *clustertest.Broker {
	fake := clustertest.New()
	if b.lacksTopics {
		if !b.isStarting {
			fake.Topics["t"] = clustertest.Topic{ID: [16]byte{1}, Partitions: 2}
		}
		fake.Logs = nil
		return fake
	}
	fake.Txns = b.txns
	fake.Topics["t"] = clustertest.Topic{ID: [16]byte{1}, Partitions: 2, IsHidden: b.hidesTopic}
	fake.Topics[entity.Topic(entity.Txn)] = clustertest.Topic{Partitions: 1}
	maps.Copy(fake.Groups, b.groups)
	for id, all := range b.offsets {
		if all != nil {
			fake.Offsets[id] = clustertest.OffsetsOf(listOf(all)...)
		}
		if b.members[id] {
			fake.Groups[id] = clustertest.Group{Type: cluster.ClassicGroup, ProtocolType: "consumer", Members: make([]clustertest.Member, 1)}
		}
	}
	if len(b.offsets) > 0 {
		fake.Logs[0].Batches = []clustertest.Batch{{Next: int64(len(b.offsets)), Bytes: b.records()}}
	}
	if b.deniesNames {
		fake.Refusals[kmsg.FindCoordinator] = kerr.GroupAuthorizationFailed.Code
	}
	if b.deniesLog {
		fake.Refusals[kmsg.ListOffsets] = kerr.TopicAuthorizationFailed.Code
	}
	return fake
}

// records returns __consumer_offsets, with one commit of each group.
func (b *broker) records() []byte {
	codec := state.Codec{Versions: metadataversion.Writes(metadataversion.Latest, metadataversion.Defaults(metadataversion.Latest))}
	var batch recordbatch.Builder
	batch.Reset(0, storage.Txn{})
	for id := range b.offsets {
		key, value, _ := codec.Append(nil, nil, &state.Record{Kind: state.KindOffset, Group: id, Topic: "t", Offset: state.Offset{Committed: b.committed}})
		batch.Append(key, value, 0)
	}
	return batch.Finish()
}

func (w *world) try(req group.Request) (group.Response, error) {
	return wait.Reply(context.Background(), func(reply func(group.Response, error)) { w.Group(req, reply) })
}

func do[T any](w *world, req group.Request) T {
	w.t.Helper()
	resp, err := w.try(req)
	w.must(err)
	return resp.(T)
}

// store sends a request to the shard of its name, even if the broker owns it.
func (w *world) store(name entity.Name, req ownership.Request) (resp any) {
	var err error
	if name.Kind == entity.Txn {
		resp, err = wait.Reply(context.Background(), func(reply func(txn.Response, error)) { w.StoredTxn(req, reply) })
	} else {
		resp, err = wait.Reply(context.Background(), func(reply func(group.Response, error)) { w.StoredGroup(req, reply) })
	}
	w.must(err)
	return resp
}

// commit returns the error code of a commit. The member may be "".
func (w *world) commit(id, member string, generation int32, all offsets) int16 {
	t := kmsg.OffsetCommitRequestTopic{Topic: "t"}
	for partition, offset := range all {
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: partition, Offset: offset})
	}
	return do[*kmsg.OffsetCommitResponse](w, group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
		Version: 9, Group: id, MemberID: member, Generation: generation, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{t},
	}}).Topics[0].Partitions[0].ErrorCode
}

func listOf(all offsets) (list []cluster.Offset) {
	for _, partition := range slices.Sorted(maps.Keys(all)) {
		list = append(list, cluster.Offset{Topic: "t", Partition: partition, Offset: all[partition]})
	}
	return list
}

// backUp gives a group its offsets, and the note of a mirror that has copied other ones. Without those, it has no note.
func (w *world) backUp(id string, own, copied offsets) {
	w.commit(id, "", -1, own)
	if name := (entity.Name{ID: id}); copied != nil {
		note := mirror.Covering(nil, listOf(copied), listOf(copied))
		w.store(name, ownership.Write{Name: name, Records: []ownership.Record{{Label: mirror.Label, Value: note}}})
	}
}

// served returns the offsets that a client gets from kcoord.
func (w *world) served(id string) (offsets, error) {
	resp, err := w.try(group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1}})
	if err != nil {
		return nil, err
	}
	all := offsets{}
	for _, t := range resp.(*kmsg.OffsetFetchResponseGroup).Topics {
		for _, p := range t.Partitions {
			all[p.Partition] = p.Offset
		}
	}
	return all, nil
}

func (w *world) expectOffsets(id string, want offsets) {
	w.t.Helper()
	if got, err := w.served(id); err != nil || !maps.Equal(got, want) {
		w.t.Errorf("group %s has the offsets %v, want %v: %v", id, got, want, err)
	}
}

func (w *world) expectHeld(id string) {
	w.t.Helper()
	if got, err := w.served(id); !errors.Is(err, coordinator.ErrNotCoordinator) {
		w.t.Errorf("group %s is served with %v: %v", id, got, err)
	}
}

func (w *world) expectOwner(name entity.Name, want ownership.Owner) {
	w.t.Helper()
	if got, err := w.Owner(w.t.Context(), ownership.Question{Name: name}); got.Owner != want {
		w.t.Errorf("%s %s belongs to %s, want %s: %v", name.Kind, name.ID, got.Owner, want, err)
	}
}

// expectEnd checks that nothing is left of the comparison.
func (w *world) expectEnd() {
	w.t.Helper()
	<-time.After(time.Minute)
	if moves := w.Moves(); len(moves) > 0 {
		w.t.Errorf("the comparison has not ended: %v", moves)
	}
}
