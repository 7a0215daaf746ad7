package rollback

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/txnlog"
)

// brokers is a cluster whose topics have one partition and no id. Broker 1 leads, and broker 2 follows.
type brokers struct {
	t         *testing.T
	topics    map[string][]recordbatch.Record
	mu        sync.Mutex
	asked     []string // topics
	fetchCode int16
	down      int32 // a broker, or 0
}

func (b *brokers) Send(ctx context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fake := clustertest.Broker{Topics: map[string]clustertest.Topic{}, Refusals: map[kmsg.Key]int16{kmsg.Fetch: b.fetchCode}}
	fake.Nodes = slices.DeleteFunc([]clustertest.Node{{NodeID: 1}, {NodeID: 2}}, func(n clustertest.Node) bool { return n.NodeID == b.down })
	for name := range b.topics {
		fake.Topics[name] = clustertest.Topic{Partitions: 1, Replicas: [][]int32{{1, 2}}}
	}
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		b.asked = append(b.asked, *req.Topics[0].Topic)
		if req.AllowAutoTopicCreation {
			b.t.Errorf("the request creates %s", *req.Topics[0].Topic)
		}
	case *kmsg.ListOffsetsRequest:
		fake.Logs = b.log(req.Topics[0].Topic)
	case *kmsg.FetchRequest:
		if req.Version == 0 || req.Version > 12 {
			b.t.Errorf("a fetch without a topic id has the version limit %d", req.Version)
		}
		if req.ReplicaState.ID != -1 {
			b.t.Errorf("a fetch of version %d has a field of version 15", req.Version)
		}
		fake.Logs = b.log(req.Topics[0].Topic)
	}
	return fake.Request(ctx, req)
}

func (b *brokers) log(topic string) []clustertest.Log {
	records := slices.Clone(b.topics[topic])
	for i := range records {
		records[i].Offset, records[i].Headers = int64(i), []byte{0}
	}
	batch := recordbatch.Encode(nil, recordbatch.Header{LastOffsetDelta: int32(len(records) - 1)}, records)
	return []clustertest.Log{{Batches: []clustertest.Batch{{Next: int64(len(records)), Bytes: batch}}}}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// idRecord returns the record of a transactional id, as Kafka 4.4 writes it.
func idRecord(id string, clientVersion int16) recordbatch.Record {
	v := txnlog.NewTransactionLogValue()
	v.ProducerID, v.PreviousProducerID, v.ClientTransactionVersion = 7, 7, clientVersion
	return recordbatch.Record{Key: must((&txnlog.TransactionLogKey{TransactionalID: id}).AppendTo(nil)), Value: must(v.AppendTo(nil, 1))}
}

func groupRecord(k groupmeta.Key, v groupmeta.Value) recordbatch.Record {
	return recordbatch.Record{Key: must(k.AppendTo(nil)), Value: must(v.AppendTo(nil, 0))}
}

func consumerGroup(id string) recordbatch.Record {
	return groupRecord(&groupmeta.ConsumerGroupMetadataKey{Group: id}, groupmeta.NewConsumerGroupMetadataValue())
}

func tombstone(r recordbatch.Record) recordbatch.Record { return recordbatch.Record{Key: r.Key} }

func usedBrokers(t *testing.T) *brokers {
	return &brokers{t: t, topics: map[string][]recordbatch.Record{
		mv.GroupLog.String(): {
			consumerGroup("new"), consumerGroup("deleted"), tombstone(consumerGroup("deleted")),
			groupRecord(&groupmeta.StreamsGroupMetadataKey{Group: "app"}, groupmeta.NewStreamsGroupMetadataValue()),
			groupRecord(&groupmeta.ShareGroupMetadataKey{Group: "queue"}, groupmeta.NewShareGroupMetadataValue()),
		},
		mv.TransactionsLog.String(): {
			idRecord("payments", 2), idRecord("orders", 2), idRecord("old", 0), idRecord("back", 2), idRecord("back", 0),
			idRecord("expired", 2), tombstone(idRecord("expired", 2)),
		},
	}}
}

func at(t mv.Target, f mv.Feature, level int16) mv.Target {
	t.Levels[f] = level
	return t
}

func TestObstacles(t *testing.T) {
	remedy := func(e Effect) string { return remedies[e] }
	var (
		consumers = "1 group could no longer use group.protocol=consumer: new" + remedy(consumerGroupsStop)
		streams   = "1 group could no longer use group.protocol=streams: app" + remedy(streamsGroupsStop)
		shares    = "1 share group would stop: queue" + remedy(shareGroupsStop)
		ids       = "orders, payments" + remedy(idsTooNew)
	)
	now := mv.TargetOf(mv.Latest)
	version := func(v mv.Version) mv.Target { return mv.TargetOf(v).At(now.Levels) }
	noGroups := at(now, mv.GroupVersion, 0)
	for name, c := range map[string]struct {
		from, to mv.Target
		topics   int // that are read
		want     []string
	}{
		"upgrade":                 {mv.TargetOf(mv.V3_9_IV0), now, 0, nil},
		"transaction.version=1":   {now, at(now, mv.TransactionVersion, 1), 0, nil},
		"share.version=1":         {now, at(now, mv.ShareVersion, 1), 0, nil},
		"within a release":        {now, version(mv.V4_4_IV0), 0, nil},
		"group.version=0":         {now, noGroups, 1, []string{consumers}},
		"streams.version=0":       {now, at(now, mv.StreamsVersion, 0), 1, []string{streams}},
		"another feature is off":  {noGroups, at(noGroups, mv.ShareVersion, 0), 1, []string{shares}},
		"a release with all":      {noGroups, version(mv.V4_3_IV0).At(noGroups.Levels), 2, nil},
		"from an unknown version": {mv.Target{Levels: now.Levels}, version(mv.V4_0_IV3), 2, []string{streams, shares}},
		"transaction.version=0": {now, at(now, mv.TransactionVersion, 0), 1, []string{
			"2 transactional ids have used transaction version 2, and could not start a producer: " + ids,
		}},
		"3.9": {version(mv.V4_0_IV0), version(mv.V3_9_IV0), 2, []string{
			consumers, streams, shares, "2 transactional ids have used transaction version 2, which Kafka 3.9 does not know: " + ids,
		}},
		"3.4": {version(mv.V3_5_IV1), version(mv.V3_4_IV0), 2, []string{
			"3 groups would be lost, because Kafka 3.4 cannot load 1 partition of __consumer_offsets: app, new, queue",
			"4 transactional ids would be lost, because Kafka 3.4 cannot load 1 partition of __transaction_state: back, old, orders, payments",
			consumers, streams, shares, "2 transactional ids have used transaction version 2, which Kafka 3.4 does not know: " + ids,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := usedBrokers(t)
			obstacles, err := Obstacles(t.Context(), cluster.New(b), c.from, c.to)
			var got []string
			for _, o := range obstacles {
				got = append(got, o.Reason+": "+strings.Join(o.Names, ", ")+o.Remedy)
			}
			if err != nil || !slices.Equal(got, c.want) || len(slices.Compact(b.asked)) != c.topics {
				t.Errorf("got %q, %v after reading %q", got, err, b.asked)
			}
			if got, err := Obstacles(t.Context(), cluster.New(&brokers{t: t}), c.from, c.to); got != nil || err != nil {
				t.Errorf("without the topics: %v, %v", got, err)
			}
		})
	}
}

func TestObstacleHasAllNames(t *testing.T) {
	var records []recordbatch.Record
	for i := range 25 {
		records = append(records, idRecord(fmt.Sprintf("id\n%02d", i), int16(1+i%2)))
	}
	b, now := &brokers{t: t, topics: map[string][]recordbatch.Record{mv.TransactionsLog.String(): records}}, mv.TargetOf(mv.Latest)
	got := must(Obstacles(t.Context(), cluster.New(b), now, at(now, mv.TransactionVersion, 0)))[0]
	if !strings.HasPrefix(got.Reason, "25 transactional ids have used transaction version 1 or 2") || len(got.Names) != 25 || !strings.Contains(got.Remedy, "kcoord txns retire") {
		t.Error(got)
	}
}

func TestUnreadableRecordsAreNotSafe(t *testing.T) {
	now := mv.TargetOf(mv.Latest)
	for _, c := range []struct {
		fetchCode int16
		down      int32
		to        mv.Target
		want      string
	}{
		{kerr.TopicAuthorizationFailed.Code, 0, at(now, mv.GroupVersion, 0), "give it the right Read"},
		{kerr.NotLeaderForPartition.Code, 0, at(now, mv.GroupVersion, 0), "NOT_LEADER"},
		{0, 1, at(now, mv.TransactionVersion, 0), "__transaction_state-0 has no leader"},
		{0, 2, mv.TargetOf(mv.V3_4_IV0), "cannot read all followers of __consumer_offsets-0"},
		{0, 2, mv.TargetOf(mv.V3_9_IV0), "<nil>"}, // this release skips superseded records
	} {
		synctest.Test(t, func(t *testing.T) {
			b := usedBrokers(t)
			b.fetchCode, b.down = c.fetchCode, c.down
			if _, err := Obstacles(t.Context(), cluster.New(b), now, c.to); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}
