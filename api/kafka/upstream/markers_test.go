package upstream

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
)

// Only version 2 lets a broker refuse a late marker by its producer epoch (KIP-1228).
func TestMarkerVersion(t *testing.T) {
	for _, tc := range []struct{ max, sent int16 }{{0, 0}, {1, 1}, {2, 2}, {3, 2}} {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker()
			b.markers = tc.max
			up := b.open(t, Options{})
			<-up.Ready()
			m := up.Markers()
			defer m.Close()
			resp, err := m.Write(t.Context(), 4, kmsg.NewPtrWriteTxnMarkersRequest())
			if err != nil {
				t.Fatal(err)
			}
			if resp.Version != tc.sent {
				t.Errorf("a broker that knows version %d was sent version %d", tc.max, resp.Version)
			}
		})
	}
}

// TestUnansweredMarkers: ErrUnanswered is returned only for a request that was sent, because only such a request can
// still reach the broker.
func TestUnansweredMarkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		up := b.open(t, Options{})
		<-up.Ready()
		m := up.Markers()
		defer m.Close()
		if _, err := m.Write(t.Context(), 4, kmsg.NewPtrWriteTxnMarkersRequest()); err != nil {
			t.Fatal(err)
		}
		b.with(func() { b.hangs = true })
		if _, err := m.Write(t.Context(), 4, kmsg.NewPtrWriteTxnMarkersRequest()); !errors.Is(err, marker.ErrUnanswered) {
			t.Errorf("the broker hangs: %v", err)
		}
		b.with(func() { b.down = true })
		if _, err := m.Write(t.Context(), 4, kmsg.NewPtrWriteTxnMarkersRequest()); err == nil || errors.Is(err, marker.ErrUnanswered) {
			t.Errorf("the broker is down: %v", err)
		}
	})
}

// A broker of another cluster may have a topic of the same name. It would acknowledge a marker that the right partition never gets.
func TestNoMarkersForAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		up := b.open(t, Options{Addr: "broker:9092"})
		<-up.Ready()
		m := up.Markers()
		defer m.Close()
		write := func() error {
			_, err := m.Write(t.Context(), 4, kmsg.NewPtrWriteTxnMarkersRequest())
			return err
		}
		if err := write(); err != nil {
			t.Fatal(err)
		}
		b.with(func() { b.cluster = "other" })
		b.hangUp()
		if err := write(); err == nil {
			t.Error("a write on the closed connection has succeeded")
		}
		if err := write(); !errors.Is(err, ErrOtherBroker) {
			t.Errorf("a write on a new connection got %v", err)
		}
	})
}

// TestProducers checks that each broker is asked for the producers of its partitions. A broker that is too old, hangs
// or is down must be ignored.
func TestProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(5, Topic{"a", id(1), 5}, Topic{"b", id(2), 2500})
		f.each(func(b *broker) {
			b.odd = func(_ *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) bool {
				for _, topic := range resp.Topics {
					for i := range topic.Partitions {
						topic.Partitions[i].Leader = int32(i%5) + 1
					}
				}
				return true
			}
			b.producers = map[string][]kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
				"a-0":    {{ProducerID: 7, ProducerEpoch: 3, CoordinatorEpoch: 1, LastTimestamp: 5, CurrentTxnStartOffset: -1}},
				"a-1":    {{ProducerID: 7, ProducerEpoch: 2, CoordinatorEpoch: 1, LastTimestamp: 9, CurrentTxnStartOffset: 4}},
				"b-2495": {{ProducerID: 8, ProducerEpoch: 0, CoordinatorEpoch: -1, LastTimestamp: 6, CurrentTxnStartOffset: 0}},
				"b-1":    {{ProducerID: 9, ProducerEpoch: 5, CoordinatorEpoch: -1, LastTimestamp: 6, CurrentTxnStartOffset: -1}}, // not transactional
				"a-2":    {{ProducerID: 10, CurrentTxnStartOffset: 0}},
				"a-3":    {{ProducerID: 11, CurrentTxnStartOffset: 0}},
				"a-4":    {{ProducerID: 12, CurrentTxnStartOffset: 0}},
			}
		})
		up := f.open(t, &deletions{})
		m := up.Markers()
		defer m.Close()
		f[3].with(func() { f[3].producers = nil })
		f[4].with(func() { f[4].hangs = true })
		f[5].with(func() { f[5].down = true })
		written, err := m.Producers(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, w := range written {
			got = append(got, fmt.Sprintf("%v at %d, open %v", w.Producer, w.Last.UnixMilli(), w.Open))
		}
		slices.Sort(got)
		if want := []string{"7/3 at 9, open [{a [1]}]", "8/0 at 6, open [{b [2495]}]"}; !slices.Equal(got, want) {
			t.Errorf("%q, not %q", got, want)
		}
		f.each(func(b *broker) { b.down = true })
		if _, err := m.Producers(t.Context()); err == nil {
			t.Error("no broker can be reached, and that is no error")
		}
	})
}

// TestSurveyOfSomePartitions checks that the other partitions are not asked, and that an error does not pass for a clean partition.
func TestSurveyOfSomePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(1, Topic{"a", id(1), 3}, Topic{"electing", id(2), 1})
		f.each(func(b *broker) {
			b.odd = func(_ *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) bool {
				for i := range resp.Topics {
					topic := &resp.Topics[i]
					for j := range topic.Partitions {
						topic.Partitions[j].Leader = 1
					}
					if *topic.Topic == "electing" {
						topic.ErrorCode, topic.Partitions = kerr.LeaderNotAvailable.Code, nil
					}
				}
				return true
			}
			b.producers = map[string][]kmsg.DescribeProducersResponseTopicPartitionActiveProducer{"a-0": {{ProducerID: 7}}, "a-1": {{ProducerID: 8}}}
		})
		m := f.open(t, &deletions{}).Markers()
		defer m.Close()
		first := []int32{0}
		s, err := m.Survey(t.Context(), txn.Topics{{Name: "a", Partitions: first}, {Name: "deleted", Partitions: first}, {Name: "electing", Partitions: first}})
		if err != nil {
			t.Fatal(err)
		}
		if !s.StateOf(7, "a", 0).IsOpen || len(s.Producers) != 1 {
			t.Errorf("the producers are %v", s.Producers)
		}
		if got := fmt.Sprint(s.Unavailable); got != "[{electing [0]}]" {
			t.Errorf("unavailable: %s", got)
		}
	})
}
