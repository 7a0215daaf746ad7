package admin

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/api/admin/internal/extras/plans"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
)

// TestRefusedRecordsAreNeverSkipped runs an application that goes on after each error, beside an operator who tries every command.
// A consumer must never get an offset past a refused record, unless a member's transaction has committed that offset, or the
// operator has chosen to keep it.
func TestRefusedRecordsAreNeverSkipped(t *testing.T) {
	shared := newHarness(t)
	rapid.Check(t, func(rt *rapid.T) {
		w := &refusalWalk{harness: &harness{reflectionClient: shared.reflectionClient, apiBroker: shared.apiBroker}, log: memlog.New(coordinator.Index)}
		w.readers = map[entity.TopicPartition]*reader{}
		for _, tp := range walkedPartitions {
			w.readers[tp] = &reader{position: 2, processed: 2}
		}
		w.open()
		defer func() { w.node.Close(); w.log.Close() }()
		rt.Repeat(map[string]func(*rapid.T){
			"": w.check, "read": w.read, "auto-commit": w.autoCommit, "transaction": w.transact, "member's transaction": w.transactAsMember,
			"policy": w.changePolicy, "restart": func(*rapid.T) { w.node.Close(); w.open() },
			"delete": w.delete, "reset": w.reset, "restore": w.restore, "restore a backup": w.takeMirror, "cure": w.cure,
		})
	})
}

var walkedPartitions = []entity.TopicPartition{entity.PartitionOf("orders", 0), entity.PartitionOf("orders", 1), entity.PartitionOf("empty", 0)}

// reader is the application's state for one partition.
type reader struct {
	position  int64 // the next record to read
	processed int64 // the output of all earlier records is committed
	isRefused bool  // a refused transaction has covered the record at processed, and the group has not been cured
	isUnsent  bool  // like isRefused, but the transaction was refused before it sent this offset
	mirrored  int64 // an offset that the group has had, or 0
}

type refusalWalk struct {
	*harness
	log     storage.Backend
	planner *plans.Planner
	policy  group.LegacyPolicy
	readers map[entity.TopicPartition]*reader
}

func (w *refusalWalk) open() {
	w.node = openNodeOn(w.t, w.log)
	w.planner = &plans.Planner{Inspector: &inspect.Inspector{Coordinator: w.node, Node: always(w.node)}, Broker: w.apiBroker.info}
	w.configure()
}

func (w *refusalWalk) configure() {
	w.node.Configure(group.Config{
		MinSessionTimeout: time.Second, MaxSessionTimeout: time.Hour, MaxSize: 100, Retention: time.Hour, RetentionCheckInterval: time.Minute,
		LegacyTxnCommit: w.policy,
	})
}

func (w *refusalWalk) changePolicy(t *rapid.T) {
	w.policy = rapid.SampledFrom([]group.LegacyPolicy{group.DenyLegacy, group.WarnLegacy, group.AllowLegacy}).Draw(t, "policy")
	w.configure()
}

func (w *refusalWalk) pick(t *rapid.T) (entity.TopicPartition, *reader) {
	tp := rapid.SampledFrom(walkedPartitions).Draw(t, "partition")
	return tp, w.readers[tp]
}

// fetch returns the offset that a consumer gets. The second result is false if the consumer must wait.
func (w *refusalWalk) fetch(tp entity.TopicPartition) (int64, bool) {
	req := &kmsg.OffsetFetchRequestGroup{Group: "g", MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: tp.Topic, Partitions: []int32{tp.Number}}}}
	resp := ask[*kmsg.OffsetFetchResponseGroup](w.t, w.node, group.Fetch{OffsetFetchRequestGroup: req})
	if resp.ErrorCode != 0 {
		return 0, false
	}
	return resp.Topics[0].Partitions[0].Offset, true
}

// check fails if a consumer would skip a refused record. Without an offset, it would start at the end.
func (w *refusalWalk) check(t *rapid.T) {
	for _, tp := range walkedPartitions {
		r := w.readers[tp]
		if offset, isServed := w.fetch(tp); r.isRefused && isServed && (offset < 0 || offset > r.processed) {
			t.Fatalf("a consumer of %s gets %d, but the record %d was refused", tp, offset, r.processed)
		}
	}
}

func (w *refusalWalk) read(t *rapid.T) {
	_, r := w.pick(t)
	r.position++
}

func (w *refusalWalk) autoCommit(t *rapid.T) {
	tp, r := w.pick(t)
	r.position++
	resp := ask[*kmsg.OffsetCommitResponse](w.t, w.node, group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
		Group: "g", Generation: -1, RetentionTimeMillis: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: tp.Number, Offset: r.position}}}},
	}})
	if resp.Topics[0].Partitions[0].ErrorCode == 0 {
		r.mirrored = r.position
	}
}

// send commits the reader's position in a transaction of any producer, and reports whether the group has accepted it.
func (w *refusalWalk) send(t *rapid.T, tp entity.TopicPartition, member string, generation int32) bool {
	producer := rapid.Int64Range(1, 3).Draw(t, "producer")
	w.readers[tp].position++
	done := ask[group.TxnCommitted](w.t, w.node, group.TxnCommit{HasMember: true, TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: "pay", ProducerID: producer, Group: "g", MemberID: member, Generation: generation,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: tp.Number, Offset: w.readers[tp].position}}}},
	}})
	isAccepted := done.Topics[0].Partitions[0].ErrorCode == 0
	_, err := wait.Reply(w.t.Context(), func(reply func(group.Response, error)) {
		w.node.Marker(int32(coordinator.ShardOf("g", 2)), group.Marker{Producer: producer, Commit: isAccepted}, reply)
	})
	if err != nil {
		t.Fatal(err)
	}
	return isAccepted
}

func (w *refusalWalk) transact(t *rapid.T) {
	tp, r := w.pick(t)
	if !w.send(t, tp, "", -1) {
		_, other := w.pick(t)
		r.isRefused, other.isUnsent = true, true
	} else if !r.isRefused {
		r.processed = r.position
	}
}

func (w *refusalWalk) transactAsMember(t *rapid.T) {
	tp, r := w.pick(t)
	member := w.join("g")
	defer w.leave("g", member)
	if !w.send(t, tp, member, ask[group.Observed](w.t, w.node, group.Observe{Group: "g"}).Generation) {
		t.Fatal("a member's transaction was refused")
	}
	r.processed = r.position
	if offset, isServed := w.fetch(tp); !isServed || offset != r.position {
		t.Fatalf("after a member's commit of %d, a consumer gets %d, or waits (%t)", r.position, offset, !isServed)
	}
}

func (w *refusalWalk) delete(t *rapid.T) {
	if tp, _ := w.pick(t); rapid.Bool().Draw(t, "only one offset") {
		ask[any](w.t, w.node, group.DeleteOffsets{OffsetDeleteRequest: &kmsg.OffsetDeleteRequest{
			Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: tp.Number}}}},
		}})
		return
	}
	ask[any](w.t, w.node, group.Delete{Group: "g"})
}

// setOffset sets an offset as an operator's command does. The group may refuse that.
func (w *refusalWalk) setOffset(tp entity.TopicPartition, offset int64, req group.SetOffsets) {
	req.Group, req.Changes = "g", []group.OffsetChange{{Topic: tp.Topic, Partition: tp.Number, Expected: -1, New: offset}}
	if differing := ask[group.OffsetsSet](w.t, w.node, req).Differing; len(differing) > 0 {
		req.Changes = differing
		ask[any](w.t, w.node, req)
	}
}

func (w *refusalWalk) reset(t *rapid.T) {
	tp, r := w.pick(t)
	w.setOffset(tp, r.position, group.SetOffsets{})
}

// takeMirror replaces an offset with an earlier auto-commit, as the restore of a backup does if the broker has that offset.
func (w *refusalWalk) takeMirror(t *rapid.T) {
	tp, r := w.pick(t)
	w.setOffset(tp, r.mirrored, group.SetOffsets{DespiteRefusals: true})
}

func (w *refusalWalk) restore(*rapid.T) {
	if plan, err := w.planner.PlanRestore(w.t.Context(), &plans.Restore{Group: "g", Moment: plans.BeforeDeletion}); err == nil {
		_, _ = w.planner.Apply(w.t.Context(), &plan.Plan, history.Actor{}) // a group that needs a cure refuses it
	}
}

func (w *refusalWalk) cure(t *rapid.T) {
	req := &plans.Cure{Group: "g", Start: plans.ToEarliest}
	plan, err := w.planner.PlanCure(w.t.Context(), req)
	if err == nil && plan.NeedsChoice {
		req.Choice = rapid.SampledFrom([]plans.Choice{plans.Keep, plans.GoBack}).Draw(t, "choice")
		plan, err = w.planner.PlanCure(w.t.Context(), req)
	}
	if ask[group.Refusals](w.t, w.node, group.ReadRefusals{Group: "g"}).Record == nil {
		return
	}
	if err == nil {
		_, err = w.planner.ApplyCure(w.t.Context(), plan, history.Actor{}, txn.Client{})
	}
	if err != nil {
		t.Fatal(err)
	}
	if req.Choice != plans.Keep {
		w.check(t)
	}
	for _, tp := range walkedPartitions {
		offset, isServed := w.fetch(tp)
		if !isServed {
			t.Fatalf("a consumer of %s waits after the cure", tp)
		}
		r := w.readers[tp]
		if r.isUnsent && req.Choice != plans.Keep && offset > r.processed {
			t.Fatalf("the cure leaves %s at %d, but a refused transaction has covered the record %d", tp, offset, r.processed)
		}
		*r = reader{position: max(offset, 2), processed: max(offset, 2), mirrored: r.mirrored}
	}
}
