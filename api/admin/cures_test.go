package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/wait"
)

// cureTest has a producer that commits to the group g without a member. The partition orders-0 has the offsets 2 to 10, and
// orders-1 has 0 to 10.
type cureTest struct {
	*harness
	cures    adminpb.CuresClient
	producer *kmsg.InitProducerIDResponse
}

func newCureTest(t *testing.T) *cureTest {
	h := newHarness(t)
	w := &cureTest{harness: h, cures: adminpb.NewCuresClient(dial(t, h.server))}
	w.start()
	return w
}

// start starts a new producer.
func (w *cureTest) start() {
	nextMillisecond()
	defer nextMillisecond()
	init := txn.Init{InitProducerIDRequest: &kmsg.InitProducerIDRequest{TransactionalID: new("pay-1"), TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1}}
	w.producer = w.txn(init).(*kmsg.InitProducerIDResponse)
}

// startAt starts the application with a plain offset in orders-0. It returns a time between that commit and the application's own.
func (w *cureTest) startAt(offset int64) time.Time {
	w.commit("g", 0, offset)
	nextMillisecond()
	defer w.start()
	return time.Now()
}

// commitAsMember commits an offset of orders in a member's transaction.
func (w *cureTest) commitAsMember(partition int32, offset int64) {
	member := w.join("g")
	described := ask[group.Observed](w.t, w.node, group.Observe{Group: "g"})
	app := &refusedApp{harness: w.harness, producer: 7}
	app.positions[partition] = offset - 1
	app.send(partition, member, described.Generation)
	w.leave("g", member)
}

// fetch returns the offset that a consumer gets for orders-0, or its error.
func (w *cureTest) fetch() string {
	req := &kmsg.OffsetFetchRequestGroup{Group: "g", MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "orders", Partitions: []int32{0}}}}
	resp := ask[*kmsg.OffsetFetchResponseGroup](w.t, w.node, group.Fetch{OffsetFetchRequestGroup: req, Memory: &group.FetchMemory{}})
	if resp.ErrorCode != 0 {
		return kerr.TypedErrorForCode(resp.ErrorCode).Message
	}
	return fmt.Sprint(resp.Topics[0].Partitions[0].Offset)
}

// nextMillisecond returns once the clock has moved, because records have only milliseconds.
func nextMillisecond() {
	for began := time.Now().UnixMilli(); time.Now().UnixMilli() == began; {
		continue
	}
}

// begin returns the code with which the producer begins a transaction.
func (w *cureTest) begin() int16 {
	nextMillisecond()
	defer nextMillisecond()
	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "pay-1", Group: "g", ProducerID: w.producer.ProducerID, ProducerEpoch: w.producer.ProducerEpoch}
	return w.txn(txn.AddOffsets{AddOffsetsToTxnRequest: add, Partition: int32(coordinator.ShardOf("g", 2))}).(*kmsg.AddOffsetsToTxnResponse).ErrorCode
}

func (w *cureTest) refuse(offset int64) {
	w.t.Helper()
	w.begin()
	req := coordinator.TxnCommit{Client: txn.Client{ID: "aiokafka-producer-1"}, TxnCommit: group.TxnCommit{TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		TransactionalID: "pay-1", ProducerID: w.producer.ProducerID, ProducerEpoch: w.producer.ProducerEpoch, Group: "g", Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}},
	}}}
	done, err := wait.Reply(w.t.Context(), func(reply func(group.TxnCommitted, error)) { w.node.CommitInTxn(req, reply) })
	if err != nil || done.Legacy != group.LegacyDenied {
		w.t.Fatalf("the commit is not refused: %+v, %v", done, err)
	}
}

func (w *cureTest) plan(req *adminpb.PlanCureRequest) *adminpb.CurePlan {
	w.t.Helper()
	req.Group = "g"
	plan, err := w.cures.PlanCure(w.t.Context(), req)
	if err != nil {
		w.t.Fatal(err)
	}
	return plan
}

func (w *cureTest) expectApply(plan *adminpb.CurePlan, want codes.Code) {
	w.t.Helper()
	if _, err := w.cures.ApplyCure(w.t.Context(), plan); status.Code(err) != want {
		w.t.Fatalf("got %v, want %v", err, want)
	}
}

func TestCureIsOnlyForTheTopicOfItsPlan(t *testing.T) {
	w := newCureTest(t)
	w.startAt(5)
	w.refuse(8)
	plan := w.plan(&adminpb.PlanCureRequest{Choice: "go-back"})
	client, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, deleteErr := kadm.NewClient(client).DeleteTopic(t.Context(), "orders")
	_, createErr := kadm.NewClient(client).CreateTopic(t.Context(), 2, 1, nil, "orders")
	if err := errors.Join(deleteErr, createErr); err != nil {
		t.Fatal(err)
	}
	w.expectApply(plan, codes.FailedPrecondition)
}

func TestCureSetsOffsets(t *testing.T) {
	const now = -1 // stands for the time at which the application started
	goBack, keep := &adminpb.PlanCureRequest{Choice: "go-back"}, &adminpb.PlanCureRequest{Choice: "keep"}
	toStart := func() *adminpb.PlanCureRequest {
		return &adminpb.PlanCureRequest{Choice: "go-back", Start: &adminpb.PlanCureRequest_Timestamp{Timestamp: now}}
	}
	var started time.Time
	for name, c := range map[string]struct {
		before        func(*cureTest)
		req           *adminpb.PlanCureRequest
		want, warning string
	}{
		"a new group": {func(w *cureTest) { w.refuse(8) }, &adminpb.PlanCureRequest{}, "orders-0=2 orders-1=0 ", "name them with --topic"},
		"a new group that starts at the end": {
			func(w *cureTest) { w.refuse(8) }, &adminpb.PlanCureRequest{Start: &adminpb.PlanCureRequest_Latest{Latest: true}},
			"orders-0=10 orders-1=10 ", "will not read their refused records",
		},
		"further input": {
			func(w *cureTest) { w.commitAsMember(0, 4); w.refuse(8) },
			&adminpb.PlanCureRequest{Partitions: []*adminpb.TopicPartitions{{Topic: "empty"}}}, "empty-0=0 orders-0=4 orders-1=0 ", "",
		},
		"the offset is before the log":      {func(w *cureTest) { w.commitAsMember(0, 1); w.refuse(8) }, goBack, "orders-0=2 orders-1=0 ", ""},
		"the operator keeps a plain offset": {func(w *cureTest) { w.startAt(4); w.refuse(8) }, keep, "orders-0=4 orders-1=0 ", "if no instance has used auto-commit"},
		"no time is named":                  {func(w *cureTest) { w.startAt(4); w.commit("g", 0, 8); w.refuse(8) }, goBack, "orders-0=2 orders-1=0 ", ""},
		"an offset of a transaction stays": {
			func(w *cureTest) { w.startAt(4); w.commitAsMember(1, 7); w.refuse(8) }, goBack, "orders-0=2 orders-1=7 ", "",
		},
		"auto-commits before the producer's start": {
			func(w *cureTest) {
				w.commit("g", 1, 3)
				started = w.startAt(4)
				w.commit("g", 0, 5)
				w.commit("g", 1, 6)
				w.start()
				w.refuse(8)
			}, toStart(), "orders-0=4 orders-1=3 ", "",
		},
		"an auto-commit of a topic that was only polled": {
			func(w *cureTest) { w.startAt(4); w.commitTo("g", "empty", 0, 3); w.refuse(8) }, goBack, "empty-0=0 orders-0=2 orders-1=0 ", "",
		},
		"an auto-commit of a topic that the refused transaction had not sent yet": {
			func(w *cureTest) { w.refuse(8); w.commitTo("g", "empty", 0, 3) }, goBack, "empty-0=0 orders-0=2 orders-1=0 ", "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCureTest(t)
			c.before(w)
			if c.req.GetTimestamp() == now {
				c.req.Start = &adminpb.PlanCureRequest_Timestamp{Timestamp: started.UnixMilli()}
			}
			plan := w.plan(c.req)
			w.expectApply(plan, codes.OK)
			if got := w.offsets("g"); got != c.want || !strings.Contains(fmt.Sprint(plan.Warnings), c.warning) {
				t.Errorf("the offsets are %q, after the plan %v", got, plan)
			}
			if _, err := w.cures.PlanCure(t.Context(), &adminpb.PlanCureRequest{Group: "g"}); status.Code(err) != codes.NotFound {
				t.Errorf("a second cure: %v", err)
			}
		})
	}
}

func TestCureKeepsOffsetsUnderReaders(t *testing.T) {
	w := newCureTest(t)
	w.startAt(6)
	w.join("g")
	w.refuse(8)
	for _, choice := range []string{"", "go-back"} {
		_, err := w.cures.PlanCure(t.Context(), &adminpb.PlanCureRequest{Group: "g", Choice: choice})
		if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "--keep") {
			t.Errorf("the choice %q: %v", choice, err)
		}
	}
	if got := w.fetch(); got != "COORDINATOR_LOAD_IN_PROGRESS" {
		t.Fatalf("before the cure, a consumer gets %s", got)
	}
	plan := w.plan(&adminpb.PlanCureRequest{Choice: "keep"})
	w.expectApply(plan, codes.OK)
	if got := w.fetch(); got != "6" || len(plan.Changes) != 1 || w.offsets("g") != "orders-0=6 orders-1=0 " || w.begin() == 0 {
		t.Errorf("a consumer gets %s, or the producer is not fenced, after the plan %v", got, plan)
	}
}

// TestCureHasOneEvent includes the cures that move no offset, with and without readers.
func TestCureHasOneEvent(t *testing.T) {
	for _, c := range []struct {
		choice    string
		hasReader bool
		changes   int
	}{{"keep", false, 0}, {"keep", true, 0}, {"go-back", false, 2}} {
		w := newCureTest(t)
		w.commit("g", 1, 3)
		w.startAt(4)
		if c.hasReader {
			w.join("g")
		}
		w.refuse(8)
		w.expectApply(w.plan(&adminpb.PlanCureRequest{Choice: c.choice}), codes.OK)
		events, err := w.node.GroupHistory(t.Context(), "g", history.Query{})
		events = slices.DeleteFunc(events, func(e history.Event) bool { return e.Origin() != history.Cured })
		if err != nil || len(events) != 1 || len(events[0].Changes) != c.changes {
			t.Errorf("%+v: the history has the cures %+v: %v", c, events, err)
		}
	}
}

func TestCureFencesAndAdvises(t *testing.T) {
	w := newCureTest(t)
	w.refuse(8)
	plan := w.plan(&adminpb.PlanCureRequest{})
	if got := fmt.Sprint(plan.TransactionalIds, plan.NextSteps); !strings.Contains(got, "[pay-1]") || !strings.Contains(got, `aiokafka, which cannot name a member. So exempt the group: add "g=allow"`) {
		t.Error(got)
	}
	w.expectApply(plan, codes.OK)
	if code := w.begin(); code != kerr.ProducerFenced.Code {
		t.Errorf("the refused producer gets the code %d", code)
	}
}

func TestCureWarnsOfAbsentTopic(t *testing.T) {
	w := newCureTest(t)
	w.startAt(4)
	w.refuse(8)
	if _, err := w.kadm.DeleteTopic(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	if plan := w.plan(&adminpb.PlanCureRequest{}); !strings.Contains(fmt.Sprint(plan.Warnings), "the brokers do not list orders,") {
		t.Errorf("the plan is %v", plan)
	}
}

func TestCureWarnsOfForgottenProducers(t *testing.T) {
	w := newCureTest(t)
	w.startAt(4)
	for i := range membercheck.MaxProducers + 1 {
		ask[group.TxnCommitted](t, w.node, group.TxnCommit{TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
			TransactionalID: fmt.Sprint("pay-", i), ProducerID: int64(i), Group: "g", Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 8}}}},
		}})
	}
	if plan := w.plan(&adminpb.PlanCureRequest{}); !strings.Contains(fmt.Sprint(plan.Warnings), "fences only the 256 producers") {
		t.Errorf("the warnings are %q", plan.Warnings)
	}
}

func TestCureIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		before, meanwhile func(*cureTest)
		want              codes.Code
	}{
		"it needs a choice":     {before: func(w *cureTest) { w.commit("g", 1, 8) }, want: codes.InvalidArgument},
		"a member has joined":   {meanwhile: func(w *cureTest) { w.join("g") }, want: codes.FailedPrecondition},
		"another refusal":       {meanwhile: func(w *cureTest) { w.refuse(9) }, want: codes.FailedPrecondition},
		"an offset has changed": {meanwhile: func(w *cureTest) { w.commitAsMember(0, 8) }, want: codes.FailedPrecondition},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCureTest(t)
			w.commitAsMember(0, 4)
			if c.before != nil {
				c.before(w)
			}
			w.refuse(8)
			plan := w.plan(&adminpb.PlanCureRequest{})
			if c.meanwhile != nil {
				c.meanwhile(w)
			}
			w.expectApply(plan, c.want)
			if code := w.begin(); code != 0 {
				t.Errorf("the producer gets the code %d", code)
			}
		})
	}
}
