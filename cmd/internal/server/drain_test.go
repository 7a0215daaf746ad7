package server

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// renewingLibrary can request its next epoch.
const renewingLibrary = "apache-kafka-java"

// beginTxn opens a transaction of version 1. The result aborts it under the name of a library, and reports whether the
// producer keeps its epoch.
func beginTxn(t *testing.T, n *testNode, software string) (abort func(*testNode) bool) {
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
			c, err := rawclient.Dial(n.Kafka)
			if err != nil {
				return err
			}
			defer c.Close()
			greeting := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "4.4.0"}
			if _, err := rawclient.Do(c, greeting, greeting.ResponseKind()); err != nil {
				return err
			}
			end := &kmsg.EndTxnRequest{Version: 1, TransactionalID: "x", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch}
			ended, err := rawclient.Do(c, end, &kmsg.EndTxnResponse{Version: 1})
			if err != nil {
				return err
			}
			if code = ended.ErrorCode; code == kerr.UnknownProducerID.Code {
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
	abort := beginTxn(t, n, renewingLibrary)
	n.stdin.Close()
	<-n.Exited
	if !abort(startNode(t, settings)) {
		t.Error("the abort has ended the epoch")
	}
}

func TestAbortAfterACrash(t *testing.T) {
	t.Parallel()
	for software, want := range map[string]bool{renewingLibrary: false, "kafka-python": true} {
		settings := gatewayOf(startBroker(t, "one")) + " quorum.listen= data=" + t.TempDir()
		n := startNode(t, settings)
		abort := beginTxn(t, n, software)
		n.Kill()
		if got := abort(startNode(t, settings)); got != want {
			t.Errorf("%s keeps its epoch: %t, want %t", software, got, want)
		}
	}
}

func TestAbortAfterAHandover(t *testing.T) {
	t.Parallel()
	g := gatewayOf(startBroker(t, "one")) + " quorum.request.timeout.ms=30000 shutdown.timeout.ms=60000"
	leader, followers := findLeader(t, startQuorum(t, g, g, g))
	abort := beginTxn(t, leader, renewingLibrary)
	leader.stdin.Close()
	<-leader.Exited
	if next, _ := findLeader(t, followers); !abort(next) {
		t.Error("the abort has ended the epoch")
	}
}
