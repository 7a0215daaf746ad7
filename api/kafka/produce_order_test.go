package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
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
