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
	"github.com/kcoord/kcoord/coordinator/internal/mirror"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/ownership"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// offsets are the offsets of a group, by partition of the topic t.
type offsets map[int32]int64

// broker has the state that a test gives it. It takes a millisecond for each request.
type broker struct {
	offsets   map[string]offsets
	members   map[string]bool
	txns      map[string]kmsg.DescribeTransactionsResponseTransactionState
	committed time.Time // of all offsets

	isDown, lacksTopics                bool
	deniesNames, deniesLog, hidesTopic bool

	inFlight, mostInFlight int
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
	producerIDs atomic.Int64

	mu     sync.Mutex
	broker broker
	log    bytes.Buffer
}

func inWorld(t *testing.T, name string, test func(w *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, disk: disk{memlog.New(coordinator.Index), new(false)}, isAlone: true, broker: broker{
				offsets: map[string]offsets{}, members: map[string]bool{}, txns: map[string]kmsg.DescribeTransactionsResponseTransactionState{},
			}}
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
	o.RestoredUntil = w.backedUp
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

// Send implements cluster.Sender.
func (w *world) Send(_ context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if req.GetVersion() == 0 {
		req.SetVersion(req.MaxVersion())
	}
	w.change(func(b *broker) { b.inFlight++; b.mostInFlight = max(b.mostInFlight, b.inFlight) })
	<-time.After(time.Millisecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.broker.inFlight--
	if w.broker.isDown {
		return nil, errors.New("the broker is down")
	}
	if resp := w.broker.serve(req); resp != nil {
		return resp, nil
	}
	return nil, cluster.ErrUnsupported
}

func codeIf(applies bool, err *kerr.Error) int16 {
	if applies {
		return err.Code
	}
	return 0
}

func (b *broker) serve(req kmsg.Request) kmsg.Response {
	switch r := req.(type) {
	case *kmsg.MetadataRequest:
		t := kmsg.MetadataResponseTopic{
			ErrorCode: codeIf(b.lacksTopics, kerr.UnknownTopicOrPartition), Partitions: make([]kmsg.MetadataResponseTopicPartition, 1),
		}
		return &kmsg.MetadataResponse{Brokers: make([]kmsg.MetadataResponseBroker, 1), Topics: []kmsg.MetadataResponseTopic{t}}
	case *kmsg.FindCoordinatorRequest:
		resp := &kmsg.FindCoordinatorResponse{}
		for _, key := range r.CoordinatorKeys {
			code := max(codeIf(b.lacksTopics, kerr.CoordinatorNotAvailable), codeIf(b.deniesNames, kerr.GroupAuthorizationFailed))
			resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key, ErrorCode: code})
		}
		return resp
	case *kmsg.DescribeGroupsRequest:
		resp := &kmsg.DescribeGroupsResponse{}
		for _, id := range r.Groups {
			g := kmsg.DescribeGroupsResponseGroup{Group: id, State: "Dead"}
			if b.members[id] {
				g.State, g.Members = "Stable", make([]kmsg.DescribeGroupsResponseGroupMember, 1)
			} else if b.offsets[id] != nil {
				g.State = "Empty"
			}
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	case *kmsg.OffsetFetchRequest:
		return &kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{b.fetch(r.Groups[0])}}
	case *kmsg.DescribeTransactionsRequest:
		t, has := b.txns[r.TransactionalIDs[0]]
		t.TransactionalID, t.ErrorCode = r.TransactionalIDs[0], codeIf(!has, kerr.TransactionalIDNotFound)
		return &kmsg.DescribeTransactionsResponse{TransactionStates: []kmsg.DescribeTransactionsResponseTransactionState{t}}
	case *kmsg.ListOffsetsRequest:
		p := kmsg.ListOffsetsResponseTopicPartition{ErrorCode: codeIf(b.deniesLog, kerr.TopicAuthorizationFailed)}
		if r.Topics[0].Partitions[0].Timestamp == -1 {
			p.Offset = int64(len(b.offsets))
		}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}}
	case *kmsg.FetchRequest:
		p := kmsg.FetchResponseTopicPartition{RecordBatches: b.records()}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{p}}}}
	}
	return nil
}

func (b *broker) fetch(r kmsg.OffsetFetchRequestGroup) kmsg.OffsetFetchResponseGroup {
	t := kmsg.OffsetFetchResponseGroupTopic{Topic: "t"}
	switch {
	case r.Topics != nil:
		t.Partitions = []kmsg.OffsetFetchResponseGroupTopicPartition{{Offset: -1, ErrorCode: codeIf(b.hidesTopic, kerr.TopicAuthorizationFailed)}}
	case !b.hidesTopic:
		for partition, offset := range b.offsets[r.Group] {
			t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{Partition: partition, Offset: offset})
		}
	}
	return kmsg.OffsetFetchResponseGroup{Group: r.Group, Topics: []kmsg.OffsetFetchResponseGroupTopic{t}}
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

func wait[T any](send func(reply func(T, error))) (resp T, err error) {
	done := make(chan struct{})
	send(func(r T, e error) { resp, err = r, e; close(done) })
	<-done
	return resp, err
}

func (w *world) try(req group.Request) (group.Response, error) {
	return wait(func(reply func(group.Response, error)) { w.Group(req, reply) })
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
		resp, err = wait(func(reply func(txn.Response, error)) { w.StoredTxn(req, reply) })
	} else {
		resp, err = wait(func(reply func(group.Response, error)) { w.StoredGroup(req, reply) })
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

// expectEnd checks that nothing is left of the comparison, so that older releases can open the data.
func (w *world) expectEnd() {
	w.t.Helper()
	<-time.After(time.Minute)
	if moves := w.Moves(); len(moves) > 0 || w.Versions.IsMoving() {
		w.t.Errorf("the comparison has not ended: %v", moves)
	}
}
