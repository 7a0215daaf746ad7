package kafka

import (
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// The first batch comes before its topic exists, and the others on a new connection.
func TestFirstBatchIsNotOvertaken(t *testing.T) {
	for _, version := range []int16{12, 13} {
		s := newNodeServer(t, asKafka)
		c, x := s.client(), "x"
		p := begin(c, x)
		if got := do[*kmsg.ProduceResponse](c, version, produce(&x, records(p, true), to("t", [16]byte{9}, 0))); got.Topics[0].Partitions[0].ErrorCode == 0 {
			t.Fatal("the batch for an unknown topic is accepted")
		}
		id := s.topic("t")
		c = s.client()
		var codes []int16
		for _, sequence := range []int32{5, 0, 5} {
			if sequence == 0 { // until now, the broker must describe its producers
				s.fakeBroker(t)
			}
			got := do[*kmsg.ProduceResponse](c, version, produce(&x, numbered(records(p, true), sequence), to("t", id, 0)))
			codes = append(codes, got.Topics[0].Partitions[0].ErrorCode)
		}
		if want := []int16{45, 0, 0}; !slices.Equal(codes, want) {
			t.Errorf("v%d: %d, want %d", version, codes, want)
		}
	}
}

// willingTransactions adds each partition.
type willingTransactions struct{ threeTransactions }

func (willingTransactions) Txn(_ txn.Request, reply func(txn.Response, error)) {
	reply(txn.Result{}, nil)
}

// From a former leader, the refusal could reach the producer after the new leader has acknowledged the first batch.
func TestOnlyTheLeadersPortRefusesASequence(t *testing.T) {
	s := newPassServer(t, passOptions{isGateway: true, change: func(o *Options) { o.Node = testNode{o.Node, willingTransactions{}} }})
	second := numbered(records(&kmsg.InitProducerIDResponse{ProducerID: 7}, true), 5)
	for node := range int32(3) {
		want := kerr.NotLeaderForPartition.Code
		if node == s.fake.LeaderFor("t", 0) {
			want = kerr.OutOfOrderSequenceNumber.Code
		}
		at, _ := s.gateway.Address(node, "127.0.0.1")
		c := s.clientAt(net.JoinHostPort(at.Host, strconv.Itoa(at.Port)))
		got := do[*kmsg.ProduceResponse](c, 12, produce(new("x"), second, to("t", s.topicID, 0)))
		if code := got.Topics[0].Partitions[0].ErrorCode; code != want {
			t.Errorf("broker %d: code %d, want %d", node, code, want)
		}
	}
}
