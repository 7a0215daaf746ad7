package kafka

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

// markersOf returns a marker for some partitions, which are given in the form "topic-0".
func markersOf(producer int64, epoch int16, at ...string) kmsg.WriteTxnMarkersRequestMarker {
	m := kmsg.NewWriteTxnMarkersRequestMarker()
	m.ProducerID, m.ProducerEpoch = producer, epoch
	for _, a := range at {
		topic, part := a[:len(a)-2], int32(a[len(a)-1]-'0')
		if a[len(a)-1] == '-' {
			topic, part = a[:len(a)-1], -1
		}
		t := kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: topic}
		if part >= 0 {
			t.Partitions = []int32{part}
		}
		m.Topics = append(m.Topics, t)
	}
	return m
}

func writeMarkers(c *client, version int16, markers ...kmsg.WriteTxnMarkersRequestMarker) (shown string) {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Markers = markers
	for _, m := range do[*kmsg.WriteTxnMarkersResponse](c, version, req).Markers {
		shown += fmt.Sprint(m.ProducerID, ":")
		for _, t := range m.Topics {
			shown += " " + t.Topic
			for _, p := range t.Partitions {
				shown += fmt.Sprintf("[%d %d]", p.Partition, p.ErrorCode)
			}
		}
		shown += "; "
	}
	return shown
}

// TestMarkerResponseHasNoDuplicates checks that a response contains each requested partition of a producer once.
func TestMarkerResponseHasNoDuplicates(t *testing.T) {
	s := newNodeServer(t)
	c := s.client()
	const ours = "__consumer_offsets"
	for _, tc := range []struct {
		markers []kmsg.WriteTxnMarkersRequestMarker
		want    string
	}{
		{[]kmsg.WriteTxnMarkersRequestMarker{markersOf(7, 0, ours+"-1"), markersOf(7, 0, ours+"-2")}, "7: " + ours + "[1 0][2 0]; "},
		{[]kmsg.WriteTxnMarkersRequestMarker{markersOf(7, 0, ours+"-1", ours+"-1", ours+"-2")}, "7: " + ours + "[1 0][2 0]; "},
		{[]kmsg.WriteTxnMarkersRequestMarker{markersOf(8, 0), markersOf(9, 0, ours+"-"), markersOf(7, 0, ours+"-1")}, "7: " + ours + "[1 0]; "},
		{[]kmsg.WriteTxnMarkersRequestMarker{markersOf(7, 0, ours+"-9")}, "7: " + ours + "[9 3]; "},
		// Invalid producer ids and epochs.
		{[]kmsg.WriteTxnMarkersRequestMarker{markersOf(-1, 0, ours+"-1"), markersOf(7, -1, ours+"-1")}, "-1: " + ours + "[1 -1]; 7: " + ours + "[1 -1]; "},
	} {
		if got := writeMarkers(c, 1, tc.markers...); got != tc.want {
			t.Errorf("%v: %s, not %s", tc.markers, got, tc.want)
		}
	}
}

// TestBrokerMarkersInAnyOrder has a broker whose response contains the markers in another order than the request.
func TestBrokerMarkersInAnyOrder(t *testing.T) {
	s := newNodeServer(t)
	f := func() (net.Conn, error) {
		here, there := net.Pipe()
		go answerMarkersInReverse(t, there, 0)
		return here, nil
	}
	s.dialBroker.Store(&f)
	t.Cleanup(func() { s.dialBroker.Store(nil) })
	got := writeMarkers(s.client(), 2, markersOf(7, 0, "__consumer_offsets-1", "t-0"), markersOf(8, 0, "t-1"), markersOf(9, 0, "u-0"))
	if want := "7: __consumer_offsets[1 0] t[0 0]; 8: t[1 0]; 9: u[0 0]; "; got != want {
		t.Errorf("%s, not %s", got, want)
	}
}

// TestOffsetMarkersAreForwarded checks that the response also depends on the broker's error code. The broker's topic
// __consumer_offsets may have offsets that were pending before kcoord was used. It is no error if the broker does not
// have this topic. If the broker does not answer, the sender must try again.
func TestOffsetMarkersAreForwarded(t *testing.T) {
	s := newNodeServer(t)
	t.Cleanup(func() { s.dialBroker.Store(nil) })
	for _, tc := range []struct{ broker, want int16 }{{0, 0}, {3, 0}, {6, 6}, {47, 47}, {-2, 6}} {
		f := func() (net.Conn, error) {
			if tc.broker == -2 {
				return nil, net.ErrClosed
			}
			here, there := net.Pipe()
			go answerMarkersInReverse(t, there, tc.broker)
			return here, nil
		}
		s.dialBroker.Store(&f)
		got := writeMarkers(s.client(), 1, markersOf(7, 0, "__consumer_offsets-1"))
		if want := fmt.Sprintf("7: __consumer_offsets[1 %d]; ", tc.want); got != want {
			t.Errorf("the broker says %d: %s, not %s", tc.broker, got, want)
		}
	}
}

// answerMarkersInReverse is a broker that answers in reverse order. The argument offsets is its error code for
// partitions of __consumer_offsets.
func answerMarkersInReverse(t *testing.T, nc net.Conn, offsets int16) {
	err := clustertest.Serve(nc, func(call clustertest.Call) bool {
		req, hasMarkers := call.Request.(*kmsg.WriteTxnMarkersRequest)
		if !hasMarkers {
			return call.Reply(call.Request.ResponseKind())
		}
		resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
		for _, m := range slices.Backward(req.Markers) {
			rm := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
			for _, mt := range m.Topics {
				rt := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: mt.Topic}
				for _, p := range mt.Partitions {
					rp := kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: p}
					if mt.Topic == "__consumer_offsets" {
						rp.ErrorCode = offsets
					}
					rt.Partitions = append(rt.Partitions, rp)
				}
				rm.Topics = append(rm.Topics, rt)
			}
			resp.Markers = append(resp.Markers, rm)
		}
		return call.Reply(resp)
	})
	if err != nil {
		t.Error(err)
	}
}

// TestMarkersWhileShardIsLoading checks the code for a shard that is not available. After this code, Kafka's
// coordinator tries again.
func TestMarkersWhileShardIsLoading(t *testing.T) {
	s := newTestServer(t, replyOK)
	if got := writeMarkers(s.client(), 1, markersOf(7, 0, "__consumer_offsets-1")); got != "7: __consumer_offsets[1 6]; " {
		t.Error(got)
	}
}
