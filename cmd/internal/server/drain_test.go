package server

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startSecretiveBroker returns a broker that kcoord may not ask for late records. So each doubt about a write ends its producer's epoch.
func startSecretiveBroker(t *testing.T) *kfake.Cluster {
	broker := startBroker(t, "one")
	broker.ControlKey(kmsg.DescribeProducers.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
		denied := []kmsg.DescribeProducersResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: "orders", Partitions: denied}}
		return resp, nil, true
	})
	return broker
}

// beginTxn opens a transaction of version 1. The result aborts it, and reports whether the producer can begin the next one in the same epoch.
func beginTxn(t *testing.T, n *testNode) (abort func(*testNode) bool) {
	var p *kmsg.InitProducerIDResponse
	eventually(t, func() error {
		p = ask[*kmsg.InitProducerIDResponse](t, n, 1, &kmsg.InitProducerIDRequest{TransactionalID: new("x"), TransactionTimeoutMillis: 600_000})
		return kerr.ErrorForCode(p.ErrorCode)
	})
	add := func(n *testNode) (code int16) {
		eventually(t, func() error {
			code = ask[*kmsg.AddPartitionsToTxnResponse](t, n, 1, &kmsg.AddPartitionsToTxnRequest{
				TransactionalID: "x", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
				Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: []int32{0}}},
			}).Topics[0].Partitions[0].ErrorCode
			if code == kerr.UnknownProducerID.Code {
				return nil
			}
			return kerr.ErrorForCode(code)
		})
		return code
	}
	add(n)
	return func(n *testNode) bool {
		eventually(t, func() error {
			end := &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch}
			return kerr.ErrorForCode(ask[*kmsg.EndTxnResponse](t, n, 1, end).ErrorCode)
		})
		return add(n) == 0
	}
}

func TestAbortAfterARestart(t *testing.T) {
	t.Parallel()
	settings := gatewayOf(startSecretiveBroker(t)) + " quorum.listen= data=" + t.TempDir()
	n := startNode(t, settings)
	abort := beginTxn(t, n)
	n.stdin.Close()
	<-n.Exited
	if !abort(startNode(t, settings)) {
		t.Error("the abort has ended the epoch")
	}
}

func TestAbortAfterACrash(t *testing.T) {
	t.Parallel()
	for keepsEpoch, broker := range map[bool]*kfake.Cluster{true: startBroker(t, "one"), false: startSecretiveBroker(t)} {
		settings := gatewayOf(broker) + " quorum.listen= data=" + t.TempDir()
		n := startNode(t, settings)
		abort := beginTxn(t, n)
		n.Kill()
		if got := abort(startNode(t, settings)); got != keepsEpoch {
			t.Errorf("the producer keeps its epoch: %t, want %t", got, keepsEpoch)
		}
	}
}

func TestAbortAfterAHandover(t *testing.T) {
	t.Parallel()
	g := gatewayOf(startSecretiveBroker(t)) + " quorum.request.timeout.ms=30000 shutdown.timeout.ms=60000"
	leader, followers := findLeader(t, startQuorum(t, g, g, g))
	abort := beginTxn(t, leader)
	leader.stdin.Close()
	<-leader.Exited
	if next, _ := findLeader(t, followers); !abort(next) {
		t.Error("the abort has ended the epoch")
	}
}
