package admin

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"

	"github.com/kcoord/kcoord/api/admin/internal/hanging"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// producerIDs returns new producer ids, starting with 1000.
type producerIDs struct{ n atomic.Int64 }

func (f *producerIDs) Fresh(context.Context, int) ([]txn.ProducerID, error) {
	return []txn.ProducerID{txn.ProducerID(999 + f.n.Add(1))}, nil
}

func (w *harness) txn(req txn.Request) txn.Response {
	w.t.Helper()
	r, err := inspect.AskTxn[txn.Response](w.t.Context(), w.node, req)
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

var payer = txn.Client{ID: "payer", Host: "/10.0.0.9"}

// initTxn sends InitProducerId.
func (w *harness) initTxn(id string) txn.Producer { return w.initTxnAs(id, nil) }

// initTxnAs sends InitProducerId for a transactional id that gets the given producer id. If it is nil, the cluster gives
// out an id.
func (w *harness) initTxnAs(id string, producer *txn.ProducerID) txn.Producer {
	w.t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = &id, 60_000, -1, -1
	r := w.txn(txn.Init{Client: payer, InitProducerIDRequest: req, Fresh: producer}).(*kmsg.InitProducerIDResponse)
	if r.ErrorCode != 0 {
		w.t.Fatalf("InitProducerId of %s: %d", id, r.ErrorCode)
	}
	return txn.Producer{ID: txn.ProducerID(r.ProducerID), Epoch: txn.Epoch(r.ProducerEpoch)}
}

// write adds partitions of the topic "orders" to a transaction, as Produce does.
func (w *harness) write(id string, p txn.Producer, partitions ...int32) {
	w.t.Helper()
	r := w.txn(txn.AddImplicit{Client: payer, TransactionalID: id, Producer: p, Topics: []txn.Topic{{Name: "orders", Partitions: partitions}}})
	if code := r.(txn.Result).Code; code != 0 {
		w.t.Fatalf("adding to %s: %d", id, code)
	}
}

func (w *harness) end(id string, p txn.Producer, commit bool) {
	w.t.Helper()
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = id, int64(p.ID), int16(p.Epoch), commit
	if r := w.txn(txn.End{Client: payer, EndTxnRequest: req, TransactionVersion: 2}).(*kmsg.EndTxnResponse); r.ErrorCode != 0 {
		w.t.Fatalf("ending %s: %d", id, r.ErrorCode)
	}
}

func TestTransactionsAreShown(t *testing.T) {
	w := newHarness(t)
	p := w.initTxn("pay-1")
	other := w.initTxn("pay-2").ID
	w.write("pay-1", p, 0, 1)
	member := w.join("g")
	w.call("Transactions/SendOffsetsToTransaction", `{"transactional_id":"pay-1","producer_id":1000,"producer_epoch":0,"group":{"group":"g","generation":1,"member_id":"`+
		member+`"},"offsets":[{"topic":"orders","offset":3}]}`)
	for filter, want := range map[string]string{
		``:                       `{"transactions":[{"transactional_id":"pay-1","state":"Ongoing","producer_id":"1000","owner":"kcoord"},{"transactional_id":"pay-2","state":"Empty","producer_id":"OTHER","owner":"kcoord"}]}`,
		`"states":["empty"]`:     `{"transactions":[{"transactional_id":"pay-2","state":"Empty","producer_id":"OTHER","owner":"kcoord"}]}`,
		`"producer_ids":[1000]`:  `{"transactions":[{"transactional_id":"pay-1","state":"Ongoing","producer_id":"1000","owner":"kcoord"}]}`,
		`"pattern":".*-2"`:       `{"transactions":[{"transactional_id":"pay-2","state":"Empty","producer_id":"OTHER","owner":"kcoord"}]}`,
		`"pattern":"pay"`:        `{}`,
		`"longer_than_ms":99999`: `{"transactions":[{"transactional_id":"pay-2","state":"Empty","producer_id":"OTHER","owner":"kcoord"}]}`,
	} {
		want = strings.ReplaceAll(want, "OTHER", strconv.FormatInt(int64(other), 10))
		if got := w.call("Transactions/ListTransactions", `{`+filter+`}`); got != want {
			t.Errorf("%s: %s", filter, got)
		}
	}
	for _, bad := range []string{`{"pattern":"("}`, `{"states":["open"]}`} {
		if st, _ := w.mustFail("Transactions/ListTransactions", bad); st.Code() != codes.InvalidArgument {
			t.Errorf("%s: %v", bad, st)
		}
	}
	got := w.call("Transactions/DescribeTransactions", `{"transactional_ids":["pay-1","none",""]}`)
	for _, want := range []string{
		`{"transactional_id":"pay-1","exists":true,"state":"Ongoing","producer_id":"1000","owner_client_id":"payer","owner_host":"/10.0.0.9","heard_ms":"`,
		`"timeout_ms":"60000","transaction_version":2,"partitions":[{"topic":"orders","partitions":[0,1]}],"groups":["g"],"offsets_partitions":[`,
		`"pending":"its producer until 20`, `,{"transactional_id":"none"},{}]}`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is not in %s", want, got)
		}
	}
}

func TestExplainFencedProducer(t *testing.T) {
	w := newHarness(t)
	old := w.initTxn("pay-1")
	w.initTxn("pay-1")
	w.txn(txn.AddImplicit{Client: txn.Client{ID: "zombie", Host: "/10.0.0.6"}, TransactionalID: "pay-1", Producer: old, Topics: []txn.Topic{{Name: "orders", Partitions: []int32{0}}}})
	got := w.call("Transactions/ExplainTransaction", `{"transactional_id":"pay-1"}`)
	for _, want := range []string{
		`"rule":"init","client_id":"payer","client_host":"/10.0.0.9","producer_id_before":"-1"`, `fencing 1000/0"`,
		`"rule":"refused","client_id":"zombie","client_host":"/10.0.0.6","request":"Produce or TxnOffsetCommit","producer_id_before":"1000"`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is not in %s", want, got)
		}
	}
	for _, id := range []string{"none", "", strings.Repeat("x", 40_000)} {
		if st, _ := w.mustFail("Transactions/ExplainTransaction", `{"transactional_id":"`+id+`"}`); st.Code() != codes.NotFound {
			t.Errorf("%.20q: %v", id, st)
		}
	}
}

func TestAbortComparesProducer(t *testing.T) {
	w := newHarness(t)
	w.write("pay-1", w.initTxn("pay-1"), 0)
	plan := w.call("Transactions/PlanAbort", `{"transactional_id":"pay-1"}`)
	if want := `{"transactional_id":"pay-1","producer_id":"1000","state":"Ongoing","started_ms":"`; !strings.HasPrefix(plan, want) {
		t.Errorf("%s", plan)
	}
	w.call("Transactions/ApplyAbort", plan)
	got := w.call("Transactions/DescribeTransactions", `{"transactional_ids":["pay-1"]}`)
	if !strings.Contains(got, `"state":"PrepareAbort"`) || !strings.Contains(got, `"pending":"the markers of 1 partition`) {
		t.Errorf("aborted: %s", got)
	}
	if got := w.call("Transactions/ExplainTransaction", `{"transactional_id":"pay-1"}`); !strings.Contains(got, `"rule":"admin","client_id":"kcoord-admin"`) {
		t.Errorf("explained: %s", got)
	}
	st, _ := w.mustFail("Transactions/ApplyAbort", plan) // the first abort has fenced the producer
	if want := `producer 1000/0 no longer uses transactional id "pay-1"`; st.Code() != codes.FailedPrecondition || st.Message() != want {
		t.Errorf("second abort: %v", st)
	}
	w.call("Transactions/ApplyAbort", w.call("Transactions/PlanAbort", `{"transactional_id":"pay-1"}`)) // changes nothing

	w.initTxn("idle")
	p := w.initTxn("done")
	w.write("done", p, 0)
	w.end("done", p, true)
	for req, want := range map[string]codes.Code{
		`"transactional_id":"none"`: codes.NotFound, `"transactional_id":"idle"`: codes.FailedPrecondition, `"transactional_id":"done"`: codes.FailedPrecondition,
		`"transactional_id":"pay-1","producer_id":1,"producer_epoch":1`: codes.FailedPrecondition, `"transactional_id":"pay-1","producer_id":1`: codes.InvalidArgument,
		``: codes.InvalidArgument, `"topic":"orders"`: codes.InvalidArgument, `"topic":"orders","producer_id":1,"producer_epoch":70000`: codes.InvalidArgument,
		`"topic":"orders","producer_id":1,"producer_epoch":0`:               codes.NotFound,
		`"topic":"orders","partition":9,"producer_id":1,"producer_epoch":0`: codes.NotFound,
		`"topic":"orders","transactional_id":"pay-1"`:                       codes.InvalidArgument,
		`"transactional_id":"` + strings.Repeat("x", 40_000) + `"`:          codes.NotFound,
	} {
		if st, _ := w.mustFail("Transactions/PlanAbort", `{`+req+`}`); st.Code() != want {
			t.Errorf("%.80s: %v, want %v", req, st, want)
		}
	}
}

// Transactions of version 1 share an epoch, so the plan must identify one of them.
func TestAbortSparesTheNextTransaction(t *testing.T) {
	w := newHarness(t)
	p := w.initTxn("pay-1")
	w.write("pay-1", p, 0)
	plan := w.call("Transactions/PlanAbort", `{"transactional_id":"pay-1"}`)
	w.txn(txn.End{EndTxnRequest: &kmsg.EndTxnRequest{TransactionalID: "pay-1", ProducerID: int64(p.ID), Commit: true}, TransactionVersion: 1})
	explain := func() txn.Explanation { return w.txn(txn.Explain{TransactionalID: "pay-1"}).(txn.Explanation) }
	w.txn(txn.MarkersDone{TransactionalID: "pay-1", Attempt: txn.Attempt{Producer: p, Decided: explain().Updated}})
	w.write("pay-1", p, 0)
	if st, _ := w.mustFail("Transactions/ApplyAbort", plan); !strings.HasSuffix(st.Message(), "it has ended") || explain().Status != "Ongoing" {
		t.Errorf("%v; the next transaction is %s", st, explain().Status)
	}
}

// While the marker of a hanging transaction is in flight, its producer must not begin the next one in that partition.
func TestHangingMarkerCannotEndTheNextTransaction(t *testing.T) {
	for isLost, want := range map[bool]int16{false: 0, true: kerr.ProducerFenced.Code} {
		w := newHarness(t)
		foreign := w.writeForeign("orders", 1)
		ours := w.initTxnAs("ours", &foreign.ID)
		add := func() int16 {
			return w.txn(txn.AddImplicit{TransactionalID: "ours", Producer: ours, Topics: []txn.Topic{{Name: "orders", Partitions: []int32{1}}}}).(txn.Result).Code
		}
		plan := w.call("Transactions/PlanAbort", fmt.Sprintf(`{"topic":"orders","partition":1,"producer_id":%d,"producer_epoch":%d}`, foreign.ID, foreign.Epoch))
		meanwhile := make(chan int16, 1)
		w.cluster.ControlKey(int16(kmsg.WriteTxnMarkers), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if !req.(*kmsg.WriteTxnMarkersRequest).Markers[0].Committed {
				t.Error("the marker is an abort")
			}
			meanwhile <- add()
			return nil, io.EOF, isLost
		})
		if isLost {
			w.mustFail("Transactions/CommitHanging", `{"plan":`+plan+`}`)
		} else {
			w.call("Transactions/CommitHanging", `{"plan":`+plan+`}`)
		}
		if during, after := <-meanwhile, add(); during != kerr.ConcurrentTransactions.Code || after != want {
			t.Errorf("lost=%t: code %d during the marker, and %d after it", isLost, during, after)
		}
	}
}

// TestHangingTransaction finds and aborts a transaction that the coordinator of the fake cluster started. kcoord does
// not know it.
func TestHangingTransaction(t *testing.T) {
	w := newHarness(t)
	if got := w.call("Transactions/FindHanging", `{}`); got != `{}` {
		t.Errorf("without transactions: %s", got)
	}
	foreign := w.writeForeign("empty", 0)
	got := w.call("Transactions/FindHanging", `{}`)
	if !strings.HasPrefix(got, `{"hanging":[{"topic":"empty","producer_id":"`) || !strings.Contains(got, `"abort":"kcoord txns abort --topic empty --partition 0 --producer-id `) {
		t.Fatalf("%s", got)
	}
	if got := w.call("Transactions/FindHanging", `{"partitions":[{"topic":"orders"}]}`); got != `{}` {
		t.Errorf("in another topic: %s", got)
	}
	plan := w.call("Transactions/PlanAbort", fmt.Sprintf(`{"topic":"empty","producer_id":%d,"producer_epoch":%d}`, foreign.ID, foreign.Epoch))
	w.call("Transactions/ApplyAbort", plan)
	stable, err := w.kadm.ListCommittedOffsets(t.Context(), "empty")
	if err != nil {
		t.Fatal(err)
	}
	if o, _ := stable.Lookup("empty", 0); o.Offset != 2 { // the record and its marker
		t.Errorf("the last stable offset is %d", o.Offset)
	}
	for _, bad := range []string{`{"producer_id":1}`, `{"producer_id":-1,"transactional_id":"x"}`} {
		if st, _ := w.mustFail("Transactions/ApplyAbort", bad); st.Code() != codes.InvalidArgument {
			t.Errorf("%s: %v", bad, st)
		}
	}
}

// writeForeign writes a record in a transaction that neither kcoord nor the broker lists. It stays open.
func (w *harness) writeForeign(topic string, partition int32) txn.Producer {
	w.t.Helper()
	p, _ := w.beginForeign(topic, partition)
	return p
}

// beginForeign is like writeForeign, and also returns the client.
func (w *harness) beginForeign(topic string, partition int32) (txn.Producer, *kgo.Client) {
	w.t.Helper()
	w.cluster.ControlKey(kmsg.ListTransactions.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		return r.ResponseKind(), nil, !w.listsForeign.Load()
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.ListenAddrs()...), kgo.TransactionalID("foreign"), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(client.Close)
	if err := client.BeginTransaction(); err != nil {
		w.t.Fatal(err)
	}
	if err := client.ProduceSync(w.t.Context(), &kgo.Record{Partition: partition}).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
	id, epoch, err := client.ProducerID(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	return txn.Producer{ID: txn.ProducerID(id), Epoch: txn.Epoch(epoch)}, client
}

// TestKnownTransactionDoesNotHang uses the same producer id at the fake cluster and at kcoord. The transaction may be
// reported as hanging only in the partitions that kcoord does not know.
func TestKnownTransactionDoesNotHang(t *testing.T) {
	w := newHarness(t)
	foreign := w.writeForeign("orders", 1)
	ours := w.initTxnAs("ours", &foreign.ID)
	w.write("ours", ours, 0)
	if got := w.call("Transactions/FindHanging", `{}`); !strings.Contains(got, `"transactional_id":"ours"`) {
		t.Errorf("kcoord knows another partition: %s", got)
	}
	w.write("ours", ours, 1)
	if got := w.call("Transactions/FindHanging", `{}`); got != `{}` {
		t.Errorf("kcoord knows this partition: %s", got)
	}
}

func TestSendOffsetsNeedsMember(t *testing.T) {
	w := newHarness(t)
	w.initTxn("pay-1")
	w.join("g")
	fields := map[string]string{
		"transactional_id": `"transactional_id":"pay-1"`, "producer_id": `"producer_id":1000`, "producer_epoch": `"producer_epoch":0`,
		"group.group": `"group":"g"`, "group.generation": `"generation":1`, "group.member_id": `"member_id":"m"`, "offsets": `"offsets":[{"topic":"orders","offset":3}]`,
	}
	for missing := range fields {
		var outer, inner []string
		for name, text := range fields {
			switch {
			case name == missing:
			case strings.HasPrefix(name, "group."):
				inner = append(inner, text)
			default:
				outer = append(outer, text)
			}
		}
		req := `{` + strings.Join(outer, ",") + `,"group":{` + strings.Join(inner, ",") + `}}`
		if st, _ := w.mustFail("Transactions/SendOffsetsToTransaction", req); st.Code() != codes.InvalidArgument || !strings.HasPrefix(st.Message(), missing+" is missing") {
			t.Errorf("without %s: %v", missing, st)
		}
	}
	if st, _ := w.mustFail("Transactions/SendOffsetsToTransaction", `{}`); st.Code() != codes.InvalidArgument {
		t.Errorf("empty request: %v", st)
	}
	if got := w.call("Transactions/DescribeTransactions", `{"transactional_ids":["pay-1"]}`); !strings.Contains(got, `"state":"Empty"`) {
		t.Errorf("a refused request started a transaction: %s", got)
	}
}

// TestSendOffsetsOfOutsider names a member that the group never had.
func TestSendOffsetsOfOutsider(t *testing.T) {
	w := newHarness(t)
	w.initTxn("pay-1")
	w.join("stable")
	ask[*kmsg.OffsetCommitResponse](t, w.node, group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
		Group: "empty", Generation: -1, RetentionTimeMillis: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 900}}}},
	}})
	for id, refusal := range map[string]string{"missing": "GROUP_ID_NOT_FOUND", "empty": "UNKNOWN_MEMBER_ID", "stable": "UNKNOWN_MEMBER_ID"} {
		for generation, want := range map[int]string{-2: "generation is missing", -1: "generation is missing", 0: refusal, 1: refusal} {
			st, _ := w.mustFail("Transactions/SendOffsetsToTransaction", fmt.Sprintf(`{"transactional_id":"pay-1","producer_id":1000,"producer_epoch":0,`+
				`"group":{"group":%q,"generation":%d,"member_id":"unknown"},"offsets":[{"topic":"orders","offset":5}]}`, id, generation))
			if !strings.Contains(st.Message(), want) {
				t.Errorf("group %s, generation %d: got %v, want %s", id, generation, st, want)
			}
		}
	}
}

// TestSendOffsetsOfStaleMember sends offsets of stale members and of a live one. Only those of the live member may be
// committed with the transaction.
func TestSendOffsetsOfStaleMember(t *testing.T) {
	w := newHarness(t)
	p := w.initTxn("pay-1")
	member := w.join("g")
	send := func(generation, member, offset, rest string) string {
		return `{"transactional_id":"pay-1","producer_id":1000,"producer_epoch":0,"group":{"group":"g","generation":` + generation +
			`,"member_id":"` + member + `"` + rest + `},"offsets":[{"topic":"orders","offset":` + offset + `}]}`
	}
	for req, want := range map[string]string{
		send("0", member, "5", ""):                      "ILLEGAL_GENERATION",
		send("7", member, "5", ""):                      "ILLEGAL_GENERATION",
		send("1", "someone-else", "5", ""):              "UNKNOWN_MEMBER_ID",
		send("1", member, "5", `,"instance_id":"none"`): "UNKNOWN_MEMBER_ID",
	} {
		st, details := w.mustFail("Transactions/SendOffsetsToTransaction", req)
		if st.Code() != codes.FailedPrecondition || !strings.Contains(details, `OffsetsRefused{"group":"g","transactional_id":"pay-1"`) || !strings.Contains(details, want) {
			t.Errorf("%s: %v %s", req, st, details)
		}
	}
	explained := w.call("Transactions/ExplainTransaction", `{"transactional_id":"pay-1"}`)
	for _, want := range []string{"named generation 7, but the group has rebalanced", `someone-else\" is not a member`} {
		if !strings.Contains(explained, want) {
			t.Errorf("the events lack %q: %s", want, explained)
		}
	}
	stale := strings.Replace(send("1", member, "5", ""), `"producer_id":1000`, `"producer_id":999`, 1)
	if st, details := w.mustFail("Transactions/SendOffsetsToTransaction", stale); st.Code() != codes.FailedPrecondition || !strings.Contains(details, "INVALID_PRODUCER_ID_MAPPING") {
		t.Errorf("another producer: %v %s", st, details)
	}
	for req, want := range map[string]codes.Code{
		strings.Replace(send("1", member, "5", ""), "orders", "none", 1): codes.NotFound, send("1", member, "-1", ""): codes.InvalidArgument,
	} {
		if st, _ := w.mustFail("Transactions/SendOffsetsToTransaction", req); st.Code() != want {
			t.Errorf("%s: %v", req, st)
		}
	}
	w.call("Transactions/SendOffsetsToTransaction", send("1", member, "3", ""))
	if got := w.offsets("g"); got != "" {
		t.Errorf("before the transaction ends: %s", got)
	}
	w.end("pay-1", p, true)
	w.awaitState("pay-1", "CompleteCommit")
	if got := w.offsets("g"); got != "orders-0=3 " {
		t.Errorf("after the commit: %s", got)
	}
}

// awaitState waits until a transaction is in a state, such as CompleteCommit. The transaction must have no records,
// because the harness only writes markers for groups.
func (w *harness) awaitState(id, state string) {
	w.t.Helper()
	for w.t.Context().Err() == nil {
		r := w.txn(txn.Describe{TransactionalID: id}).(*kmsg.DescribeTransactionsResponseTransactionState)
		if r.State == state {
			return
		}
		ask[group.Observed](w.t, w.node, group.Observe{Group: "g"})
	}
	w.t.Fatalf("%s is not %s", id, state)
}

func TestProducersOverview(t *testing.T) {
	w := newHarness(t)
	zombie := w.initTxn("idle")
	for range 12 {
		w.initTxn("idle")
	}
	w.txn(txn.AddImplicit{Client: txn.Client{ID: "zombie", Host: "/10.0.0.6", Principal: "User:z"}, TransactionalID: "idle", Producer: zombie})
	first := w.initTxn("pay-1")
	w.write("pay-1", first, 0, 1)
	w.call("Transactions/SendOffsetsToTransaction", fmt.Sprintf(`{"transactional_id":"pay-1","producer_id":%d,"producer_epoch":0,`+
		`"group":{"group":"g","generation":1,"member_id":%q},"offsets":[{"topic":"orders","offset":3}]}`, first.ID, w.join("g")))
	w.write("pay-2", w.initTxn("pay-2"), 1)

	open := w.call("Producers/ListOpenTransactions", `{"limit":1}`)
	for _, want := range []string{
		`{"transactions":[{"transactional_id":"pay-1"`, `"partitions":[{"topic":"orders","partitions":[0,1]}],"groups":["g"]`, `"deadline_ms":"`, `"}],"total":2}`,
	} {
		if !strings.Contains(open, want) || strings.Contains(open, "pay-2") {
			t.Errorf("%s is not in %s, or the limit is ignored", want, open)
		}
	}
	fences := w.call("Producers/ListFences", `{}`)
	latest, _, _ := strings.Cut(fences, "},")
	if !strings.Contains(latest, `"principal":"User:z","transactional_id":"idle","other_client_id":"payer"`) || strings.Count(fences, `"rule"`) != 10 {
		t.Errorf("want the refusal first, and ten events of the id: %s", fences)
	}
	for range 12 {
		w.initTxn("idle")
	}
	if fences = w.call("Producers/ListFences", `{"limit":2,"without_restarts":true}`); strings.Count(fences, `"rule"`) != 1 || !strings.Contains(fences, "User:z") {
		t.Errorf("want only the refusal: %s", fences)
	}
	for _, method := range []string{"Producers/ListFences", "Producers/ListOpenTransactions"} {
		if st, _ := w.mustFail(method, `{"limit":-1}`); st.Code() != codes.InvalidArgument {
			t.Errorf("%s: %v", method, st)
		}
	}
}

func TestCommitRefusesAChangedTransaction(t *testing.T) {
	for name, change := range map[string]func(w *harness, p txn.Producer, producer *kgo.Client){
		"nothing":         func(*harness, txn.Producer, *kgo.Client) {},
		"a new partition": func(w *harness, p txn.Producer, _ *kgo.Client) { w.write("job", p, 1) },
		"a new record": func(w *harness, _ txn.Producer, producer *kgo.Client) {
			if err := producer.ProduceSync(w.t.Context(), &kgo.Record{}).FirstErr(); err != nil {
				w.t.Fatal(err)
			}
		},
		"an abort": func(w *harness, p txn.Producer, _ *kgo.Client) { w.end("job", p, false) },
		"a fence":  func(w *harness, _ txn.Producer, _ *kgo.Client) { w.txn(txn.ForceEnd{TransactionalID: "job"}) },
		"refused offsets": func(w *harness, _ txn.Producer, _ *kgo.Client) {
			w.txn(txn.OffsetsRefused{TransactionalID: "job", Member: txn.RefusedMember{Group: "g", Code: kerr.IllegalGeneration.Code}})
		},
		"announced offsets": func(w *harness, p txn.Producer, _ *kgo.Client) {
			w.txn(txn.AddOffsets{AddOffsetsToTxnRequest: &kmsg.AddOffsetsToTxnRequest{TransactionalID: "job", ProducerID: int64(p.ID), Group: "g"}})
		},
	} {
		w := newHarness(t)
		foreign, producer := w.beginForeign("orders", 0)
		p := w.initTxnAs("job", &foreign.ID)
		w.write("job", p, 0)
		plan := w.call("Transactions/PlanCommit", `{"transactional_id":"job"}`)
		if !strings.Contains(plan, `"records":[{"topic":"orders","start_offset":"10"`) {
			t.Errorf("%s: the plan is %s", name, plan)
		}
		change(w, p, producer)
		if name == "nothing" {
			w.call("Transactions/ApplyCommit", plan)
		} else if st, _ := w.mustFail("Transactions/ApplyCommit", plan); st.Code() != codes.FailedPrecondition {
			t.Errorf("%s: %v", name, st)
		}
		if x := w.txn(txn.Explain{TransactionalID: "job"}).(txn.Explanation); (x.Status == "PrepareCommit") != (name == "nothing") {
			t.Errorf("%s: the transaction is %s", name, x.Status)
		}
	}
}

func TestCommitNeedsRecordsInEachPartition(t *testing.T) {
	w := newHarness(t)
	foreign, _ := w.beginForeign("orders", 0)
	p := w.initTxnAs("job", &foreign.ID)
	w.write("job", p, 0)
	w.write("job", p, 1)
	w.txn(txn.AddImplicit{TransactionalID: "job", Producer: p, Topics: []txn.Topic{{Name: "deleted", Partitions: []int32{0}}}})
	if st, _ := w.mustFail("Transactions/PlanCommit", `{"transactional_id":"job"}`); !strings.Contains(st.Message(), "it has no records in orders-1") {
		t.Error(st)
	}
}

// A group of the broker has refused the offsets, so its partition has no records of the transaction.
func TestCommitNeedsTheOffsetsAtTheBroker(t *testing.T) {
	w := newHarness(t)
	if _, err := w.kadm.CreateTopic(t.Context(), 1, 1, nil, txn.OffsetsTopic); err != nil {
		t.Fatal(err)
	}
	p := w.initTxn("job")
	w.txn(txn.AddImplicit{TransactionalID: "job", Producer: p, Topics: []txn.Topic{{Name: txn.BrokerOffsetsTopic, Partitions: []int32{0}}}})
	if st, _ := w.mustFail("Transactions/PlanCommit", `{"transactional_id":"job"}`); !strings.Contains(st.Message(), "the broker has refused its offsets") {
		t.Error(st)
	}
}

// fakeDoubts has suspects, and records the confirmed ones.
type fakeDoubts struct {
	coordinator.Doubts
	suspects  map[txn.ProducerID]coordinator.InDoubt
	confirmed []coordinator.InDoubt
}

func (f *fakeDoubts) SearchDoubts(context.Context) (coordinator.DoubtSearch, error) {
	return coordinator.DoubtSearch{Suspects: f.suspects}, nil
}

func (f *fakeDoubts) ConfirmDoubts(confirmed []coordinator.InDoubt, _ bool) error {
	f.confirmed = confirmed
	return nil
}

// A decision fences a producer id forever. So no producer of the broker is in doubt, even if its transaction hangs.
func TestProducerOfTheBrokerIsNotInDoubt(t *testing.T) {
	for _, brokerHas := range []string{"nothing", "the producer", "the transaction"} {
		w := newHarness(t)
		p, topics := w.writeForeign("orders", 0), txn.Topics{{Name: "orders", Partitions: []int32{0}}}
		w.listsForeign.Store(brokerHas != "nothing")
		w.cluster.ControlKey(kmsg.DescribeTransactions.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			resp := r.ResponseKind().(*kmsg.DescribeTransactionsResponse)
			resp.TransactionStates = []kmsg.DescribeTransactionsResponseTransactionState{{TransactionalID: "foreign", State: "Empty", ProducerID: int64(p.ID)}}
			return resp, nil, brokerHas == "the producer"
		})
		doubts := &fakeDoubts{suspects: map[txn.ProducerID]coordinator.InDoubt{p.ID: {Topics: topics}}}
		finder := hanging.Finder{Inspector: inspect.Of(w.node), Broker: w.apiBroker.info}
		if err := finder.SearchDoubts(t.Context(), doubts); err != nil || (len(doubts.confirmed) == 1) != (brokerHas == "nothing") {
			t.Errorf("the broker has %s: %+v are in doubt: %v", brokerHas, doubts.confirmed, err)
		}
	}
}
