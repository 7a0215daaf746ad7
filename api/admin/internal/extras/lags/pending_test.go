package lags

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/storage/memlog"
)

func TestPendingOffsetsOfPolledGroups(t *testing.T) {
	b, p := clustertest.New(), entity.PartitionOf("t", 0)
	blocked, free := &silentGroup{id: "blocked", standing: p}, &silentGroup{id: "free", standing: p}
	groups := []*silentGroup{blocked, free}
	for _, g := range groups {
		b.Groups[g.id] = clustertest.Group{Type: cluster.ClassicGroup, HasPending: g == blocked}
		b.Offsets[g.id] = clustertest.OffsetsOf(cluster.Offset{Topic: "t", Offset: 5})
	}
	log := memlog.New(coordinator.Index)
	defer log.Close()
	node, err := coordinator.Open(coordinator.Options{Backend: log, Shards: 1, Group: group.Config{Retention: time.Hour, RetentionCheckInterval: time.Hour}})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	blockerFinder{inspector: inspect.Of(node)}.pollPending(t.Context(), cluster.New(b), groups)
	if !slices.Equal(blocked.pending, []entity.Pending{{Partition: p, ProducerID: -1}}) || free.pending != nil {
		t.Error(blocked, free)
	}
}

func TestOnlyASoleProducerIsNamed(t *testing.T) {
	open := kadm.DescribedTransactions{
		"a":     {ProducerID: 1, Topics: kadm.TopicsSet{txn.OffsetsTopic: {0: {}, 1: {}}}},
		"b":     {ProducerID: 2, Topics: kadm.TopicsSet{txn.OffsetsTopic: {1: {}}}},
		"short": {ProducerID: 3, Topics: kadm.TopicsSet{txn.OffsetsTopic: {0: {}, 2: {}}}, StartTimestamp: time.Now().Add(time.Hour).UnixMilli()},
	}
	for partition, want := range []int64{1, -1, -1} {
		if got := soleProducer(open, int32(partition)); got != want {
			t.Errorf("partition %d: producer %d, not %d", partition, got, want)
		}
	}
}
