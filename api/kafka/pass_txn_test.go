package kafka

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// waitingTxns has only ids of the broker that wait for a take. The take issues the producer 77/0.
type waitingTxns struct {
	Transactions
	passes, moves atomic.Int64
	latest        atomic.Pointer[txn.Pass]
}

func (w *waitingTxns) Txn(req txn.Request, reply func(txn.Response, error)) {
	if req.(txn.Pass).Action == txn.ActMove {
		w.moves.Add(1)
		reply(txn.Passage{IsAnswered: true, Next: txn.Producer{ID: 77}}, nil)
		return
	}
	w.passes.Add(1)
	w.latest.Store(new(req.(txn.Pass)))
	reply(txn.Passage{AwaitsMove: true}, nil)
}

func newWaitingServer(t *testing.T, authorize bool) (*passServer, *waitingTxns) {
	w := &waitingTxns{}
	return newPassServer(t, passOptions{authorize: authorize, change: func(o *Options) { o.Node = testNode{o.Node, w} }}), w
}

func TestOnlyAnAcceptedRequestMovesAnID(t *testing.T) {
	s, w := newWaitingServer(t, true)
	s.answer(kmsg.EndTxn, func(kmsg.Request) kmsg.Response { // the probe for the right
		return &kmsg.EndTxnResponse{ErrorCode: kerr.TransactionalIDAuthorizationFailed.Code}
	})
	req := &kmsg.InitProducerIDRequest{TransactionalID: new("broker"), TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1}
	if resp := do[kmsg.Response](s.client(), 4, req); !hasCode(resp, kerr.TransactionalIDAuthorizationFailed) || w.passes.Load() != 0 {
		t.Errorf("without the right, the shard has got %d requests, and the client %+v", w.passes.Load(), resp)
	}
	s, w = newWaitingServer(t, false)
	s.answer(kmsg.InitProducerID, func(kmsg.Request) kmsg.Response {
		return &kmsg.InitProducerIDResponse{ErrorCode: kerr.InvalidTransactionTimeout.Code}
	})
	if resp := do[kmsg.Response](s.client(), 4, req); !hasCode(resp, kerr.InvalidTransactionTimeout) || w.moves.Load() != 0 {
		t.Errorf("the broker has refused the request, but there were %d moves: %+v", w.moves.Load(), resp)
	}
	if resp := do[*kmsg.InitProducerIDResponse](s.client(), 4, req); resp.ErrorCode != 0 || resp.ProducerID != 77 {
		t.Errorf("the response lacks kcoord's producer id: %+v", resp)
	}
}

func TestBrokersTransactionWritesToATopicThatKcoordCannotSee(t *testing.T) {
	s, w := newWaitingServer(t, false)
	s.answer(kmsg.Produce, func(kmsg.Request) kmsg.Response { return &kmsg.ProduceResponse{ThrottleMillis: 42} })
	s.fake.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		s.fake.KeepControl()
		r := req.(*kmsg.MetadataRequest)
		resp := &kmsg.MetadataResponse{Version: r.Version, Topics: []kmsg.MetadataResponseTopic{{Topic: new("hidden"), ErrorCode: kerr.TopicAuthorizationFailed.Code}}}
		return resp, nil, len(r.Topics) == 1 && r.Topics[0].Topic != nil && *r.Topics[0].Topic == "hidden"
	})
	req := produce(new("broker"), records(&kmsg.InitProducerIDResponse{ProducerID: 5}, true), to("hidden", [16]byte{}, 0))
	if resp := do[*kmsg.ProduceResponse](s.client(), 11, req); resp.ThrottleMillis != 42 {
		t.Errorf("the response is not the broker's: %+v", resp)
	}
	if hidden := *w.latest.Load().Hidden; len(hidden) != 1 || hidden[0].Name != "hidden" {
		t.Errorf("the shard has got the hidden topics %v", hidden)
	}
}

// addingTxns has only ids of the broker, and wants to know what the broker has added.
type addingTxns struct {
	Transactions
	added atomic.Int64
}

func (a *addingTxns) Txn(req txn.Request, reply func(txn.Response, error)) {
	if req.(txn.Pass).Action == txn.ActAdded {
		a.added.Add(1)
	}
	reply(txn.Passage{AwaitsAdded: true}, nil)
}

func TestOnlyAnAcceptedRequestAddsToABrokersTransaction(t *testing.T) {
	for code, want := range map[int16]int64{0: 2, kerr.ProducerFenced.Code: 0, kerr.ConcurrentTransactions.Code: 0} {
		shard := &addingTxns{}
		s := newPassServer(t, passOptions{change: func(o *Options) { o.Node = testNode{o.Node, shard} }})
		s.answer(kmsg.AddOffsetsToTxn, func(kmsg.Request) kmsg.Response { return &kmsg.AddOffsetsToTxnResponse{ErrorCode: code} })
		s.answer(kmsg.AddPartitionsToTxn, func(kmsg.Request) kmsg.Response {
			return &kmsg.AddPartitionsToTxnResponse{Topics: []kmsg.AddPartitionsToTxnResponseTopic{{
				Topic: "t", Partitions: []kmsg.AddPartitionsToTxnResponseTopicPartition{{Partition: 0}, {Partition: 1, ErrorCode: code}},
			}}}
		})
		do[kmsg.Response](s.client(), 3, &kmsg.AddOffsetsToTxnRequest{TransactionalID: "broker", Group: "g"})
		do[kmsg.Response](s.client(), 3, &kmsg.AddPartitionsToTxnRequest{
			TransactionalID: "broker", Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0, 1}}},
		})
		if got := shard.added.Load(); got != want {
			t.Errorf("after the error code %d, %d requests count as accepted, want %d", code, got, want)
		}
	}
}

// formerTxns refuses the producer of the id "broker-former", as after a give-back.
type formerTxns struct {
	Transactions
	actions []txn.Action
}

func (f *formerTxns) Txn(req txn.Request, reply func(txn.Response, error)) {
	pass := req.(txn.Pass)
	f.actions = append(f.actions, pass.Action)
	reply(txn.Passage{IsAnswered: pass.TransactionalID == "broker-former", Code: kerr.TransactionAbortable.Code}, nil)
}

func TestMoveAnswersTheVerificationOfADataBroker(t *testing.T) {
	shard := &formerTxns{}
	s := newPassServer(t, passOptions{versions: versionRanges{kmsg.AddPartitionsToTxn: {0, 5}}, change: func(o *Options) { o.Node = testNode{o.Node, shard} }})
	var passed []string
	s.answer(kmsg.AddPartitionsToTxn, func(req kmsg.Request) kmsg.Response {
		resp := kmsg.NewPtrAddPartitionsToTxnResponse()
		for _, asked := range req.(*kmsg.AddPartitionsToTxnRequest).Transactions {
			passed = append(passed, asked.TransactionalID)
			resp.Transactions = append(resp.Transactions, *txn.AnswerOnce(&asked, func(string, int32) int16 { return 0 }))
		}
		return resp
	})
	topics := []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0}}}
	resp := do[*kmsg.AddPartitionsToTxnResponse](s.client(), 5, &kmsg.AddPartitionsToTxnRequest{Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{
		{TransactionalID: "broker-former", VerifyOnly: true, Topics: topics}, {TransactionalID: "broker-current", Topics: topics},
	}})
	if got := brief(resp); got != "broker t 120 broker t" || !slices.Equal(passed, []string{"broker-current"}) {
		t.Errorf("the broker has got %q, and the client %q", passed, got)
	}
	if want := []txn.Action{txn.ActWrite, txn.ActAddImplicit}; !slices.Equal(shard.actions, want) {
		t.Errorf("the shard has got the actions %v, want %v", shard.actions, want)
	}
}
