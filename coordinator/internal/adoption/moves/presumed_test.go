package moves_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

// The tests in this file start a move between any two requests of a producer's second transaction. The first transaction has
// committed the offset 1 to the group g at kcoord, so the second one presumes the group's shard.

func TestGroupMovesDuringPresumedTxn(t *testing.T) {
	for name, move := range map[string]coordinator.MoveOptions{"take": take, "give-back": giveBack} {
		atEachRequest(t, name, func(p *producer, before, after []func()) {
			if move.To == ownership.Kcoord {
				p.w.expect(giveBack, "moved")
			}
			p.send(before)
			ended := p.w.startMove(move, "g")
			p.send(after)
			p.w.expectMoved(ended)
			if isAtKcoord := p.w.owner("g", "") == p.w.kcoord; isAtKcoord != (move.To == ownership.Kcoord) {
				p.w.t.Fatal("the group has its old owner")
			}
			p.expectOffsetAfterCrash()
			p.commit()
			p.expectOffsetAfterCrash()
		})
	}
}

// The broker presumes nothing, so a take can only follow the give-back.
func TestIDMovesDuringPresumedTxn(t *testing.T) {
	for name, isNow := range map[string]bool{"waiting": false, "now": true} {
		atEachRequest(t, name, func(p *producer, before, after []func()) {
			p.send(before)
			ended := p.w.startMove(coordinator.MoveOptions{Kind: entity.Txn, To: ownership.Broker, Now: isNow}, "x")
			if !isNow || len(before) > 0 { // otherwise the id has moved before the transaction begins
				p.send(after)
			}
			if !isNow && p.idOwner() == ownership.Kcoord { // only an EndTxn of version 2 or a start can carry the new producer id
				p.init()
			}
			p.w.expectMoved(ended)
			if p.idOwner() != ownership.Broker {
				p.w.t.Fatal("kcoord still owns the id")
			}
			p.expectOffsetAfterCrash()
			p.w.expectMoved(p.w.startMove(coordinator.MoveOptions{Kind: entity.Txn, To: ownership.Kcoord, Now: true}, "x"))
			p.init()
			p.commit()
			p.expectOffsetAfterCrash()
		})
	}
}

// atEachRequest calls play for each way to split the requests of the second transaction, for both versions and both outcomes.
func atEachRequest(t *testing.T, name string, play func(p *producer, before, after []func())) {
	for _, version := range []int16{1, 2} {
		for _, isCommit := range []bool{true, false} {
			for done := range len((&producer{version: version}).requests(isCommit)) + 1 {
				t.Run(fmt.Sprintf("%s, version %d, commit %t, after %d requests", name, version, isCommit, done), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						brokers := &txnBrokers{}
						w := newWorld(t, brokers)
						brokers.groups = w.broker
						w.disk.DelayLazy()
						p := &producer{w: w, version: version}
						p.init()
						p.commit()
						requests := p.requests(isCommit)
						play(p, requests[:done], requests[done:])
					})
				})
			}
		}
	}
}

// startMove lets a move get as far as it can. The channel gets its last report.
func (w *world) startMove(c coordinator.MoveOptions, id string) <-chan string {
	ended := make(chan string, 1)
	go func() { ended <- run(w.t.Context(), w.kcoord, c, id) }()
	time.Sleep(time.Second)
	return ended
}

func (w *world) expectMoved(ended <-chan string) {
	w.t.Helper()
	if got := <-ended; !strings.HasPrefix(got, string(coordinator.MoveDone)) {
		w.t.Fatalf("the move has ended with %q", got)
	}
}

// producer uses the transactional id x at kcoord. Each transaction writes to the topic t, and sends a new offset of the group g.
type producer struct {
	w               *world
	version         int16
	current         txn.Producer
	sent, committed int64 // offsets
}

func (p *producer) requests(isCommit bool) []func() {
	end := func() { p.end(isCommit) }
	if p.version == 1 {
		return []func(){p.addPartition, p.addOffsets, p.sendOffset, end}
	}
	return []func(){p.addPartition, p.sendOffset, end}
}

// send lets the nodes come to rest after each request.
func (p *producer) send(requests []func()) {
	for _, request := range requests {
		request()
		synctest.Wait()
	}
}

func (p *producer) commit() { p.send(p.requests(true)) }

func (p *producer) check(request string, code int16) {
	if code != 0 {
		p.w.t.Fatalf("%s: code %d", request, code)
	}
}

func (p *producer) init() {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = new("x"), 600_000
	resp := askTxn[*kmsg.InitProducerIDResponse](p.w.kcoord, txn.Init{InitProducerIDRequest: req})
	p.check("InitProducerId", resp.ErrorCode)
	p.current = txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
}

func (p *producer) addPartition() {
	resp := askTxn[*kmsg.AddPartitionsToTxnResponseTransaction](p.w.kcoord, txn.AddPartitions{
		Broker: p.version == 2,
		AddPartitionsToTxnRequestTransaction: &kmsg.AddPartitionsToTxnRequestTransaction{
			TransactionalID: "x", ProducerID: int64(p.current.ID), ProducerEpoch: int16(p.current.Epoch),
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0}}},
		},
	})
	p.check("AddPartitionsToTxn", resp.Topics[0].Partitions[0].ErrorCode)
}

func (p *producer) addOffsets() {
	req := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", ProducerID: int64(p.current.ID), ProducerEpoch: int16(p.current.Epoch), Group: "g"}
	p.check("AddOffsetsToTxn", askTxn[*kmsg.AddOffsetsToTxnResponse](p.w.kcoord, txn.AddOffsets{AddOffsetsToTxnRequest: req}).ErrorCode)
}

// sendOffset sends TxnOffsetCommit to the group's owner, as api/kafka does.
func (p *producer) sendOffset() {
	p.sent++
	commit := group.TxnCommit{TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		TransactionalID: "x", Group: "g", ProducerID: int64(p.current.ID), ProducerEpoch: int16(p.current.Epoch), Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: p.sent}}}},
	}}
	var done group.TxnCommitted
	if p.w.owner("g", "") == p.w.kcoord {
		var err error
		done, err = wait.Reply(p.w.t.Context(), func(reply func(group.TxnCommitted, error)) {
			p.w.kcoord.CommitInTxn(coordinator.TxnCommit{TxnCommit: commit, Implicit: p.version == 2}, reply)
		})
		p.w.must(err)
	} else {
		begin := txn.BeginOffsets{Implicit: p.version == 2, VerifyOffsets: txn.VerifyOffsets{TransactionalID: "x", Producer: p.current, Group: "g"}}
		verdict := askTxn[txn.WriteVerdict](p.w.kcoord, begin)
		p.check("the check of TxnOffsetCommit", verdict.Code)
		done = do[group.TxnCommitted](p.w.broker, commit)
		if verdict.Counted {
			askTxn[txn.Result](p.w.kcoord, txn.EndWrite{TransactionalID: "x", Producer: p.current})
		}
	}
	p.check("TxnOffsetCommit", done.Topics[0].Partitions[0].ErrorCode)
}

func (p *producer) end(isCommit bool) {
	if got := offsetAt(p.w.owner("g", ""), "g"); got == p.sent {
		p.w.t.Fatalf("the offset %d shows before its transaction ends", got)
	}
	req := &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: int64(p.current.ID), ProducerEpoch: int16(p.current.Epoch), Commit: isCommit}
	resp := askTxn[*kmsg.EndTxnResponse](p.w.kcoord, txn.End{EndTxnRequest: req, TransactionVersion: p.version})
	p.check("EndTxn", resp.ErrorCode)
	if isCommit {
		p.committed = p.sent
	}
	if p.version == 2 {
		p.current = txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
	}
}

func (p *producer) idOwner() ownership.Owner {
	answer, err := p.w.kcoord.Owner(p.w.t.Context(), ownership.Question{Name: entity.Name{Kind: entity.Txn, ID: "x"}})
	p.w.must(err)
	return answer.Owner
}

// expectOffsetAfterCrash checks that the group has the committed offset, and that none is pending. The crash loses the lazy records
// that still wait. The transactions' timeout is too long to remove a pending offset.
func (p *producer) expectOffsetAfterCrash() {
	w := p.w
	w.t.Helper()
	old := w.disk
	w.disk = old.Crash()
	w.kcoord.Close()
	w.must(old.Close())
	w.disk.DelayLazy()
	w.start()
	time.Sleep(time.Second)
	owner := w.owner("g", "")
	w.expectOwner(owner, p.committed)
	for _, n := range []*coordinator.Node{owner, w.broker} {
		if do[group.Drained](n, group.Drain{Group: "g"}).Transactions > 0 {
			w.t.Fatalf("an offset is pending; at the broker: %t", n == w.broker)
		}
	}
}

func askTxn[T any](n *coordinator.Node, req txn.Request) T {
	resp, err := wait.Reply(context.Background(), func(reply func(txn.Response, error)) { n.Txn(req, reply) })
	if err != nil {
		panic(err)
	}
	return resp.(T)
}

var txnConfig = txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Second, Expiration: time.Hour, RemoveInterval: time.Hour, TransactionVersion: 2}

// txnBrokers issues producer ids, and accepts markers.
type txnBrokers struct {
	groups *coordinator.Node // gets the markers for the broker's __consumer_offsets
	lastID atomic.Int64
}

func (b *txnBrokers) Fresh(_ context.Context, n int) (ids []txn.ProducerID, _ error) {
	for range n {
		ids = append(ids, txn.ProducerID(b.lastID.Add(1)))
	}
	return ids, nil
}

func (*txnBrokers) Route(context.Context, []string) (map[string]marker.Route, error) {
	route := marker.Route{Leaders: map[int32]int32{0: 1}}
	return map[string]marker.Route{"t": route, txn.OffsetsTopic: route}, nil
}

// Survey finds no late records.
func (*txnBrokers) Survey(_ context.Context, topics txn.Topics) (marker.Survey, error) {
	return marker.Survey{Answered: topics}, nil
}

func (b *txnBrokers) Write(ctx context.Context, _ int32, req *kmsg.WriteTxnMarkersRequest) (*kmsg.WriteTxnMarkersResponse, error) {
	resp := &kmsg.WriteTxnMarkersResponse{}
	for _, m := range req.Markers {
		written := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, t := range m.Topics {
			if t.Topic == txn.OffsetsTopic {
				end := group.Marker{Producer: m.ProducerID, Epoch: m.ProducerEpoch, Commit: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch}
				if _, err := wait.Reply(ctx, func(reply func(group.Response, error)) { b.groups.Marker(0, end, reply) }); err != nil {
					return nil, err
				}
			}
			partitions := []kmsg.WriteTxnMarkersResponseMarkerTopicPartition{{}}
			written.Topics = append(written.Topics, kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic, Partitions: partitions})
		}
		resp.Markers = append(resp.Markers, written)
	}
	return resp, nil
}

// serveTxns answers the requests of a transactional id's move. It returns nil for other requests.
func (w *world) serveTxns(req kmsg.Request) kmsg.Response {
	if w.txns == nil {
		return nil
	}
	switch r := req.(type) {
	case *kmsg.DescribeTransactionsRequest:
		described := askTxn[*kmsg.DescribeTransactionsResponseTransactionState](w.broker, txn.Describe{TransactionalID: r.TransactionalIDs[0]})
		return &kmsg.DescribeTransactionsResponse{TransactionStates: []kmsg.DescribeTransactionsResponseTransactionState{*described}}
	case *kmsg.InitProducerIDRequest:
		return askTxn[kmsg.Response](w.broker, txn.Init{InitProducerIDRequest: r})
	case *kmsg.EndTxnRequest, *kmsg.WriteTxnMarkersRequest: // these only test the account's rights
		return r.ResponseKind()
	case *kmsg.ApiVersionsRequest:
		return &kmsg.ApiVersionsResponse{FinalizedFeatures: []kmsg.ApiVersionsResponseFinalizedFeature{{Name: "transaction.version", MaxVersionLevel: 2}}}
	}
	return nil
}
