package server

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// beginTxn opens a transaction of version 1. The result aborts it, and reports whether the producer keeps its epoch.
func beginTxn(t *testing.T, n *testNode) (abort func(*testNode) bool) {
	var p *kmsg.InitProducerIDResponse
	eventually(t, func() error {
		p = ask[*kmsg.InitProducerIDResponse](t, n, 1, &kmsg.InitProducerIDRequest{TransactionalID: new("x"), TransactionTimeoutMillis: 600_000})
		return kerr.ErrorForCode(p.ErrorCode)
	})
	eventually(t, func() error {
		return kerr.ErrorForCode(ask[*kmsg.AddPartitionsToTxnResponse](t, n, 1, &kmsg.AddPartitionsToTxnRequest{
			TransactionalID: "x", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: []int32{0}}},
		}).Topics[0].Partitions[0].ErrorCode)
	})
	return func(n *testNode) bool {
		var code int16
		eventually(t, func() error {
			code = ask[*kmsg.EndTxnResponse](t, n, 1, &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch}).ErrorCode
			if code == kerr.UnknownProducerID.Code {
				return nil
			}
			return kerr.ErrorForCode(code)
		})
		return code == 0
	}
}

func TestAbortAfterARestart(t *testing.T) {
	t.Parallel()
	settings := gatewayOf(startBroker(t, "one")) + " quorum.listen= data=" + t.TempDir()
	n := startNode(t, settings)
	abort := beginTxn(t, n)
	n.stdin.Close()
	<-n.Exited
	if !abort(startNode(t, settings)) {
		t.Error("the abort has ended the epoch")
	}
}

func TestAbortAfterAHandover(t *testing.T) {
	t.Parallel()
	g := gatewayOf(startBroker(t, "one")) + " quorum.request.timeout.ms=30000 shutdown.timeout.ms=60000"
	leader, followers := findLeader(t, startQuorum(t, g, g, g))
	abort := beginTxn(t, leader)
	leader.stdin.Close()
	<-leader.Exited
	if next, _ := findLeader(t, followers); !abort(next) {
		t.Error("the abort has ended the epoch")
	}
}
