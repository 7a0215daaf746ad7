package plans

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage/memlog"
)

type lockedBroker struct {
	mu sync.Mutex
	*clustertest.Broker
}

func (b *lockedBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Broker.Send(ctx, node, req)
}

// TestRefusedGroupAtTheBroker has a group that stays with the broker, while kcoord checks its transactional commits.
func TestRefusedGroupAtTheBroker(t *testing.T) {
	broker := &lockedBroker{Broker: clustertest.New()}
	broker.Topics["refused"], broker.Topics["other"] = clustertest.Topic{Partitions: 1}, clustertest.Topic{Partitions: 1}
	broker.Offsets["g"] = clustertest.OffsetsOf(cluster.Offset{Topic: "refused", Offset: 5}, cluster.Offset{Topic: "other", Offset: 5})
	disk := memlog.New(coordinator.Index)
	defer disk.Close()
	node, err := coordinator.Open(coordinator.Options{
		Backend: disk, Shards: 1, TxnShards: 1, Log: zerolog.Nop(), Cluster: func() (cluster.Sender, func()) { return broker, func() {} },
	})
	if err != nil {
		t.Fatal(err)
	}
	closeNode := sync.OnceFunc(node.Close)
	defer closeNode()
	if _, err := inspect.AskGroup[group.Done](t.Context(), node, membercheck.Guard{Group: "g", IsOn: true, HasConsumers: true}); err != nil {
		t.Fatal(err)
	}
	commit := &ownership.Commit{
		By: history.Actor{TransactionalID: "p", Generation: -1}, Version: 3, ProducerID: -1, Offsets: []ownership.CommitOffset{{Topic: "refused", Offset: 6}},
	}
	if a := node.Owners(t.Context(), []ownership.Question{{Name: entity.Name{Kind: entity.Group, ID: "g"}, Commit: commit}})[0]; a.Refusal != kerr.UnknownMemberID.Code {
		t.Fatalf("the commit without a member gets %+v", a)
	}

	pl := &Planner{Inspector: &inspect.Inspector{Coordinator: node, Node: func() *coordinator.Node { return node }}}
	deletion := func(topic string, isAtBroker bool) *Plan {
		return &Plan{Group: "g", IsAtBroker: isAtBroker, Changes: []Change{{Topic: topic, Current: new(int64(5))}}}
	}
	for _, isAtBroker := range []bool{false, true} {
		if _, err := pl.Apply(t.Context(), deletion("refused", isAtBroker), history.Actor{}); err == nil || !strings.Contains(err.Error(), "groups cure") {
			t.Errorf("a plan with at_broker=%t gets %v", isAtBroker, err)
		}
	}
	if applied, err := pl.Apply(t.Context(), deletion("other", false), history.Actor{}); err != nil || !applied.IsAtBroker {
		t.Errorf("a plan for another topic gets %+v, %v", applied, err)
	}
	cure := deletion("refused", true)
	cure.isCure = true
	if _, err := pl.Apply(t.Context(), cure, history.Actor{}); err != nil {
		t.Errorf("a cure gets %v", err)
	}

	broker.mu.Lock()
	broker.Offsets["g"] = clustertest.OffsetsOf(cluster.Offset{Topic: "refused", Offset: 5})
	broker.mu.Unlock()
	closeNode()
	if _, err := pl.submit(t.Context(), deletion("refused", true), history.Actor{}, true); err == nil || !strings.Contains(err.Error(), "is not known") {
		t.Errorf("without an answer about refusals, a dry run gets %v", err)
	}
}
