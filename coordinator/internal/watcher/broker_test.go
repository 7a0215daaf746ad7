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
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

const (
	partitions   = 3 // of __consumer_offsets; kcoord has another number of shards
	offsetsTopic = "__consumer_offsets"
	topic        = "orders"
)

var topicID = [16]byte{1}

// broker is a single broker with a log of __consumer_offsets. It answers the requests of polls from that log, too.
type broker struct {
	mu   sync.Mutex
	logs [partitions][]batch
	ends [partitions]int64
	// cleaned has the number of batches that compaction has left. No election loses them.
	cleaned [partitions]int
	epoch   int32
	// maxBatches limits the batches of a response, and latency is the time that each fetch takes.
	maxBatches int
	latency    time.Duration

	recreations byte // of the topic

	isDown, isDenied, hidesSettings, hidesGroups, timesOut, lacksTopic, lacksEpochs bool
}

type batch struct {
	base, next int64
	epoch      int32
	txn        storage.Txn
	records    []recordbatch.Record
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
	p := entity.Partition(group, partitions)
	for i := range records {
		records[i].Offset, records[i].Timestamp, records[i].Headers = b.ends[p]+int64(i), time.Now().UnixMilli(), []byte{0}
	}
	if len(records) > 0 {
		b.logs[p] = append(b.logs[p], batch{b.ends[p], b.ends[p] + int64(len(records)), b.epoch, txn, records})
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
	b.epoch++
	if p := entity.Partition(group, partitions); lost > 0 && len(b.logs[p]) > 0 {
		kept := max(len(b.logs[p])-lost, b.cleaned[p])
		b.ends[p], b.logs[p] = 0, b.logs[p][:kept]
		if kept > 0 {
			b.ends[p] = b.logs[p][kept-1].next
		}
	}
}

func (b *broker) set(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

// brokerGroup is the state of a classic group.
type brokerGroup struct {
	groupmeta.GroupMetadataValue
	offsets map[int32]int64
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
				g.offsets = map[int32]int64{}
			}
			value, _, _ := groupmeta.DecodeValue(key.Type(), r.Value)
			switch key := key.(type) {
			case *groupmeta.OffsetCommitKey:
				delete(g.offsets, key.Partition)
				if value != nil {
					g.offsets[key.Partition] = value.(*groupmeta.OffsetCommitValue).Offset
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
func (b *broker) Send(_ context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Fetch.Int16() {
		time.Sleep(b.latency)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isDown {
		return nil, errors.New("the broker is down")
	}
	req.SetVersion(cmp.Or(req.GetVersion(), req.MaxVersion()))
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		return b.metadata(req), nil
	case *kmsg.FetchRequest:
		return b.fetch(req), nil
	case *kmsg.ListOffsetsRequest:
		t := kmsg.ListOffsetsResponseTopic{Topic: offsetsTopic}
		for _, p := range req.Topics[0].Partitions {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: map[int64]int64{-1: b.ends[p.Partition]}[p.Timestamp]})
		}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{t}}, nil
	case *kmsg.OffsetForLeaderEpochRequest:
		t := kmsg.OffsetForLeaderEpochResponseTopic{Topic: offsetsTopic}
		for _, p := range req.Topics[0].Partitions {
			end := b.ends[p.Partition]
			if i := slices.IndexFunc(b.logs[p.Partition], func(one batch) bool { return one.epoch > p.LeaderEpoch }); i >= 0 {
				end = b.logs[p.Partition][i].base
			}
			if b.lacksEpochs {
				end = -1
			}
			t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochResponseTopicPartition{Partition: p.Partition, EndOffset: end})
		}
		return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{t}}, nil
	case *kmsg.DescribeConfigsRequest:
		r := kmsg.DescribeConfigsResponseResource{Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: "offsets.retention.minutes", Value: new("120")}}}
		if b.hidesSettings {
			r = kmsg.DescribeConfigsResponseResource{ErrorCode: kerr.ClusterAuthorizationFailed.Code}
		}
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{r}}, nil
	}
	return b.coordinate(req)
}

func (b *broker) metadata(req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{NodeID: 1}}}
	for _, asked := range req.Topics {
		t := kmsg.MetadataResponseTopic{Topic: asked.Topic, TopicID: topicID}
		for p := range int32(partitions) {
			t.Partitions = append(t.Partitions, kmsg.MetadataResponseTopicPartition{Partition: p, Leader: 1, LeaderEpoch: b.epoch})
		}
		if *asked.Topic == topic {
			t.TopicID[1] = b.recreations
		}
		if *asked.Topic == topic && b.lacksTopic {
			t = kmsg.MetadataResponseTopic{Topic: asked.Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code}
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

func (b *broker) fetch(req *kmsg.FetchRequest) *kmsg.FetchResponse {
	t, room := kmsg.FetchResponseTopic{}, cmp.Or(b.maxBatches, 1000)
	for _, asked := range req.Topics[0].Partitions {
		p := kmsg.FetchResponseTopicPartition{Partition: asked.Partition, HighWatermark: b.ends[asked.Partition]}
		switch {
		case b.isDenied:
			p.ErrorCode = kerr.TopicAuthorizationFailed.Code
		case asked.CurrentLeaderEpoch != b.epoch:
			p.ErrorCode = kerr.FencedLeaderEpoch.Code
		case asked.FetchOffset > p.HighWatermark:
			p.ErrorCode = kerr.OffsetOutOfRange.Code
		}
		for _, one := range b.logs[asked.Partition] {
			if p.ErrorCode == 0 && one.next > asked.FetchOffset && room > 0 {
				p.RecordBatches, room = one.appendTo(p.RecordBatches), room-1
			}
		}
		t.Partitions = append(t.Partitions, p)
	}
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{t}}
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

// coordinate answers the requests of polls.
func (b *broker) coordinate(req kmsg.Request) (kmsg.Response, error) {
	groups := b.groups()
	if b.hidesGroups {
		groups = nil
	}
	state := func(g brokerGroup) string {
		if !g.exists() {
			return "Dead"
		} else if len(g.Members) == 0 {
			return "Empty"
		}
		return "Stable"
	}
	switch req := req.(type) {
	case *kmsg.FindCoordinatorRequest:
		resp := new(kmsg.FindCoordinatorResponse)
		for _, id := range req.CoordinatorKeys {
			resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: id, NodeID: 1})
		}
		return resp, nil
	case *kmsg.ListGroupsRequest:
		resp := new(kmsg.ListGroupsResponse)
		for id, g := range groups {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: id, ProtocolType: g.ProtocolType, GroupState: state(g)})
		}
		return resp, nil
	case *kmsg.DescribeGroupsRequest:
		resp := new(kmsg.DescribeGroupsResponse)
		for _, id := range req.Groups {
			d := kmsg.DescribeGroupsResponseGroup{Group: id, ProtocolType: groups[id].ProtocolType, State: state(groups[id])}
			for _, m := range groups[id].Members {
				d.Members = append(d.Members, kmsg.DescribeGroupsResponseGroupMember{
					MemberID: m.MemberID, ClientID: m.ClientID, ClientHost: m.ClientHost, ProtocolMetadata: m.Subscription, MemberAssignment: m.Assignment,
				})
			}
			resp.Groups = append(resp.Groups, d)
		}
		return resp, nil
	case *kmsg.OffsetFetchRequest:
		if b.timesOut {
			return nil, kerr.RequestTimedOut
		}
		resp := new(kmsg.OffsetFetchResponse)
		for _, asked := range req.Groups {
			t := kmsg.OffsetFetchResponseGroupTopic{Topic: topic}
			for p, offset := range groups[asked.Group].offsets {
				t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{Partition: p, Offset: offset, LeaderEpoch: -1})
			}
			resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: asked.Group, Topics: []kmsg.OffsetFetchResponseGroupTopic{t}})
		}
		return resp, nil
	}
	return nil, cluster.ErrUnsupported
}
