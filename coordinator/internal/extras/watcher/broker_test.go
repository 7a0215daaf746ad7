package watcher_test

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

const (
	partitions = 3 // of __consumer_offsets; kcoord has another number of shards
	topic      = "orders"
)

var topicID = [16]byte{1}

// broker writes __consumer_offsets like a coordinator. The fake broker serves that log, and the groups that result from it.
type broker struct {
	mu   sync.Mutex
	fake *clustertest.Broker // nil after a change
	logs [partitions][]batch
	ends [partitions]int64
	// cleaned has the number of batches that compaction has left. No election loses them.
	cleaned [partitions]int
	epoch   int32
	epochs  [partitions][]clustertest.Epoch // those after the first one
	// maxBatches limits the batches of a response, and latency is the time that each fetch takes.
	maxBatches int
	latency    time.Duration

	ahead time.Duration // of the clock that dates the records

	listsNoTopics, listsOnePartition bool

	recreations byte // of the topic

	// The coordinator has all batches, but the log does not show those before starts, or those that were written during hidesBatches.
	starts         [partitions]int64
	logVersion     byte
	forgotten      map[string]bool        // the coordinator lacks these groups, although the log has them
	frozen         map[string]brokerGroup // if it is set, the coordinator has not applied the later batches
	requests       map[kmsg.Key]int
	fetchedBatches int
	// around runs before and after each OffsetFetch, without the lock. It may be nil.
	around func()

	hidesBatches, hidesTopic, isLoading, failsFetches, listsNothing, hasPending bool

	isDown, isDenied, hidesSettings, hidesGroups, timesOut, lacksTopic, lacksEpochs bool
}

type batch struct {
	base, next int64
	epoch      int32
	txn        storage.Txn
	records    []recordbatch.Record
	isHidden   bool
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func record(key groupmeta.Key, value groupmeta.Value, version int16) (r recordbatch.Record) {
	r.Key = must(key.AppendTo(nil))
	if value != nil {
		r.Value = must(value.AppendTo(nil, version))
	}
	return r
}

func (b *broker) append(group string, txn storage.Txn, records ...recordbatch.Record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fake = nil
	p := entity.Partition(group, partitions)
	for i := range records {
		records[i].Offset, records[i].Timestamp, records[i].Headers = b.ends[p]+int64(i), time.Now().Add(b.ahead).UnixMilli(), []byte{0}
	}
	if len(records) > 0 {
		b.logs[p] = append(b.logs[p], batch{b.ends[p], b.ends[p] + int64(len(records)), b.epoch, txn, records, b.hidesBatches})
		b.ends[p] += int64(len(records))
	}
}

func offsetRecords(group string, offsets map[int32]int64, leaderEpoch int32) (records []recordbatch.Record) {
	for _, p := range slices.Sorted(maps.Keys(offsets)) {
		value := &groupmeta.OffsetCommitValue{Offset: offsets[p], LeaderEpoch: leaderEpoch, CommitTimestamp: time.Now().UnixMilli()}
		records = append(records, record(&groupmeta.OffsetCommitKey{Group: group, Topic: topic, Partition: p}, value, 3))
	}
	return records
}

func (b *broker) endTransaction(group string, producer int64, kind storage.TxnKind) {
	key, value := storage.AppendControl(nil, nil, kind, 0)
	b.append(group, storage.Txn{Producer: producer, Kind: kind}, recordbatch.Record{Key: key, Value: value})
}

// rebalance writes the next generation of a classic group. Member i gets the partitions i, i+n and so on.
func (b *broker) rebalance(group string, members ...string) {
	value := &groupmeta.GroupMetadataValue{ProtocolType: "consumer", Generation: b.group(group).Generation + 1}
	for i, id := range members {
		assigned := kmsg.ConsumerMemberAssignmentTopic{Topic: topic}
		for p := i; p < 2; p += len(members) {
			assigned.Partitions = append(assigned.Partitions, int32(p))
		}
		value.Members = append(value.Members, groupmeta.MemberMetadata{
			MemberID: id, ClientID: "app", ClientHost: "/10.0.0.1", Subscription: (&kmsg.ConsumerMemberMetadata{Topics: []string{topic}}).AppendTo(nil),
			Assignment: (&kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{assigned}}).AppendTo(nil),
		})
	}
	b.append(group, storage.Txn{}, record(&groupmeta.GroupMetadataKey{Group: group}, value, 3))
}

// delete writes the tombstones of some offsets, or of the whole group.
func (b *broker) delete(group string, some ...int32) {
	var records []recordbatch.Record
	for _, p := range slices.Sorted(maps.Keys(b.group(group).offsets)) {
		if len(some) == 0 || slices.Contains(some, p) {
			records = append(records, record(&groupmeta.OffsetCommitKey{Group: group, Topic: topic, Partition: p}, nil, 0))
		}
	}
	if len(some) == 0 {
		records = append(records, record(&groupmeta.GroupMetadataKey{Group: group}, nil, 0))
	}
	b.append(group, storage.Txn{}, records...)
}

// compact keeps the latest plain record of each key, and later ones of transactions. Like Kafka, it keeps the last batch.
func (b *broker) compact(dropsTombstones bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fake = nil
	for p, log := range b.logs {
		seen, kept := map[string]bool{}, []batch(nil)
		for i, one := range slices.Backward(log) {
			one.records = slices.DeleteFunc(slices.Clone(one.records), func(r recordbatch.Record) bool {
				if one.txn.Kind != storage.Plain {
					return seen[string(r.Key)]
				}
				defer func() { seen[string(r.Key)] = true }()
				return seen[string(r.Key)] || r.Value == nil && dropsTombstones
			})
			if len(one.records) > 0 || i == len(log)-1 {
				kept = slices.Insert(kept, 0, one)
			}
		}
		b.logs[p], b.cleaned[p] = kept, len(kept)
	}
}

// elect begins a new leader epoch, whose log lacks the last batches of a group's partition.
func (b *broker) elect(group string, lost int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fake = nil
	b.epoch++
	if p := entity.Partition(group, partitions); lost > 0 && len(b.logs[p]) > 0 {
		kept := max(len(b.logs[p])-lost, b.cleaned[p])
		b.ends[p], b.logs[p] = 0, b.logs[p][:kept]
		if kept > 0 {
			b.ends[p] = b.logs[p][kept-1].next
		}
	}
	for p, end := range b.ends {
		kept := slices.DeleteFunc(b.epochs[p], func(e clustertest.Epoch) bool { return e.Start >= end })
		b.epochs[p] = append(kept, clustertest.Epoch{Number: b.epoch, Start: end})
	}
}

// backdate elects a replica that has written all batches of a group's partition in the first epoch.
func (b *broker) backdate(group string) {
	b.set(func() {
		p := entity.Partition(group, partitions)
		b.epochs[p] = nil
		for i := range b.logs[p] {
			b.logs[p][i].epoch = 0
		}
	})
	b.elect(group, 0)
}

// revert loses the last batches of a group's partition without an election. Commits of another group take their offsets.
func (b *broker) revert(group, other string, lost int) {
	b.set(func() {
		log := b.logs[entity.Partition(group, partitions)]
		for _, one := range log[len(log)-lost:] {
			for i := range one.records {
				filler := offsetRecords(other, map[int32]int64{0: 1}, 0)[0]
				one.records[i].Key, one.records[i].Value = filler.Key, filler.Value
			}
		}
	})
}

func (b *broker) set(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fake = nil
	change()
}

// brokerGroup is the state of a classic group.
type brokerGroup struct {
	groupmeta.GroupMetadataValue
	offsets map[int32]int64
	values  map[int32]*groupmeta.OffsetCommitValue
}

func (g brokerGroup) exists() bool { return g.Generation > 0 || len(g.offsets) > 0 }

func (b *broker) group(id string) brokerGroup {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.groups()[id]
}

// groups replays the log.
func (b *broker) groups() map[string]brokerGroup {
	all := map[string]brokerGroup{}
	for _, log := range b.logs {
		var visible []recordbatch.Record
		pending := map[int64][]recordbatch.Record{}
		for _, one := range log {
			switch producer := one.txn.Producer; one.txn.Kind {
			case storage.Plain:
				visible = append(visible, one.records...)
			case storage.Pending:
				pending[producer] = append(pending[producer], one.records...)
			case storage.Commit:
				visible, pending[producer] = append(visible, pending[producer]...), nil
			case storage.Abort:
				pending[producer] = nil
			}
		}
		slices.SortFunc(visible, func(a, b recordbatch.Record) int { return cmp.Compare(a.Offset, b.Offset) })
		for _, r := range visible {
			key, err := groupmeta.DecodeKey(r.Key)
			if err != nil {
				continue
			}
			g := all[key.GroupID()]
			if g.offsets == nil {
				g.offsets, g.values = map[int32]int64{}, map[int32]*groupmeta.OffsetCommitValue{}
			}
			value, _, _ := groupmeta.DecodeValue(key.Type(), r.Value)
			switch key := key.(type) {
			case *groupmeta.OffsetCommitKey:
				delete(g.offsets, key.Partition)
				if value != nil {
					g.values[key.Partition] = value.(*groupmeta.OffsetCommitValue)
					g.offsets[key.Partition] = g.values[key.Partition].Offset
				}
			case *groupmeta.GroupMetadataKey:
				g.GroupMetadataValue = (groupmeta.GroupMetadataValue{})
				if value != nil {
					g.GroupMetadataValue = *value.(*groupmeta.GroupMetadataValue)
				}
			}
			all[key.GroupID()] = g
		}
	}
	maps.DeleteFunc(all, func(_ string, g brokerGroup) bool { return !g.exists() })
	return all
}

// Send implements cluster.Sender.
func (b *broker) Send(ctx context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Fetch.Int16() {
		time.Sleep(b.latency)
	}
	b.mu.Lock()
	around := b.around
	b.mu.Unlock()
	if around != nil && req.Key() == kmsg.OffsetFetch.Int16() {
		around()
		defer around()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.requests != nil {
		b.requests[kmsg.Key(req.Key())]++
	}
	if b.listsNothing && req.Key() == kmsg.ListGroups.Int16() {
		return req.ResponseKind(), nil
	}
	if b.isDown {
		return nil, errors.New("the broker is down")
	}
	if b.timesOut && req.Key() == kmsg.OffsetFetch.Int16() {
		return nil, kerr.RequestTimedOut
	}
	if b.fake == nil {
		b.fake = b.newFake()
	}
	b.fake.SentBatches = 0
	resp, err := b.fake.Request(ctx, req)
	b.fetchedBatches += b.fake.SentBatches
	if metadata, is := resp.(*kmsg.MetadataResponse); is {
		for i, t := range metadata.Topics {
			if b.listsNoTopics {
				metadata.Topics[i] = kmsg.MetadataResponseTopic{Topic: t.Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code}
			} else if b.listsOnePartition {
				metadata.Topics[i].Partitions = t.Partitions[:1]
			}
		}
	}
	return resp, err
}

func (b *broker) newFake() *clustertest.Broker {
	fake := clustertest.New()
	fake.Logs, fake.LeaderEpoch, fake.MaxBatches = b.encodedLogs(), b.epoch, cmp.Or(b.maxBatches, 1000)
	fake.Settings["offsets.retention.minutes"] = "120"
	if !b.lacksTopic {
		fake.Topics[topic] = clustertest.Topic{ID: [16]byte{topicID[0], b.recreations}, Partitions: partitions, IsHidden: b.hidesTopic}
	}
	if b.isDenied {
		fake.Refusals[kmsg.Fetch] = kerr.TopicAuthorizationFailed.Code
	}
	if b.hidesSettings {
		fake.Refusals[kmsg.DescribeConfigs] = kerr.ClusterAuthorizationFailed.Code
	}
	if b.failsFetches {
		fake.Refusals[kmsg.Fetch] = kerr.KafkaStorageError.Code
	}
	if b.isLoading {
		fake.Refusals[kmsg.OffsetFetch] = kerr.CoordinatorLoadInProgress.Code
	}
	fake.LogVersion = b.logVersion
	groups := b.frozen
	if groups == nil {
		groups = b.groups()
	}
	for id, g := range groups {
		if b.forgotten[id] {
			continue
		}
		shown := clustertest.Group{Type: cluster.ClassicGroup, ProtocolType: g.ProtocolType, IsDenied: b.hidesGroups, HasPending: b.hasPending}
		for _, m := range g.Members {
			shown.Members = append(shown.Members, clustertest.Member{
				MemberID: m.MemberID, ClientID: m.ClientID, ClientHost: m.ClientHost, ProtocolMetadata: m.Subscription, MemberAssignment: m.Assignment,
			})
		}
		var offsets []cluster.Offset
		for p, offset := range g.offsets {
			offsets = append(offsets, cluster.Offset{Topic: topic, Partition: p, Offset: offset, LeaderEpoch: g.values[p].LeaderEpoch, Metadata: g.values[p].Metadata})
		}
		fake.Groups[id], fake.Offsets[id] = shown, clustertest.OffsetsOf(offsets...)
	}
	return fake
}

func (b *broker) encodedLogs() []clustertest.Log {
	logs := make([]clustertest.Log, partitions)
	for p := range logs {
		logs[p].Start = b.starts[p]
		for _, one := range b.logs[p] {
			encoded := clustertest.Batch{Next: one.next}
			if !one.isHidden {
				encoded.Bytes = one.appendTo(nil)
			}
			logs[p].Batches = append(logs[p].Batches, encoded)
		}
		if !b.lacksEpochs {
			logs[p].Epochs = append([]clustertest.Epoch{{}}, b.epochs[p]...)
		}
	}
	return logs
}

func (b batch) appendTo(dst []byte) []byte {
	h := recordbatch.Header{BaseOffset: b.base, LeaderEpoch: b.epoch, LastOffsetDelta: int32(b.next - b.base - 1), ProducerID: -1}
	if len(b.records) > 0 {
		h.BaseTimestamp, h.MaxTimestamp = b.records[0].Timestamp, b.records[0].Timestamp
	}
	if b.txn.Kind != storage.Plain {
		h.Attributes, h.ProducerID = recordbatch.Transactional, b.txn.Producer
	}
	if b.txn.Kind.Control() {
		h.Attributes |= recordbatch.Control
	}
	return recordbatch.Encode(dst, h, b.records)
}
