package marker

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// editedBrokers lets a test see each request, and change its response.
type editedBrokers struct {
	*world
	edit func(*kmsg.WriteTxnMarkersRequest, *kmsg.WriteTxnMarkersResponse)
}

func (b editedBrokers) Write(ctx context.Context, node int32, req *kmsg.WriteTxnMarkersRequest) (*kmsg.WriteTxnMarkersResponse, error) {
	resp, err := b.world.Write(ctx, node, req)
	if err == nil {
		b.edit(req, resp)
	}
	return resp, err
}

// A broker needs the transaction version to refuse a late marker with the current epoch (KIP-1228).
func TestMarkerHasTransactionVersion(t *testing.T) {
	inWorld(t, func(w *world) {
		var got int8
		w.routes["t"] = Route{Leaders: map[int32]int32{0: 1}}
		w.s.o.Brokers = editedBrokers{w, func(req *kmsg.WriteTxnMarkersRequest, _ *kmsg.WriteTxnMarkersResponse) {
			got = req.Markers[0].TransactionVersion
		}}
		markers := send("x", 10, at("t", 0))
		markers.TransactionVersion = 2
		w.s.Send(markers)
		w.wait(time.Millisecond)
		if got != 2 {
			w.t.Errorf("the marker has version %d", got)
		}
	})
}

func TestResponseMustNameTheProducer(t *testing.T) {
	for _, producers := range [][]int64{{}, {11}, {11, 10}} {
		inWorld(t, func(w *world) {
			w.routes["t"] = Route{Leaders: map[int32]int32{0: 1}}
			w.s.o.Brokers = editedBrokers{w, func(_ *kmsg.WriteTxnMarkersRequest, resp *kmsg.WriteTxnMarkersResponse) {
				resp.Markers = slices.Repeat(resp.Markers, len(producers))
				for i, id := range producers {
					resp.Markers[i].ProducerID = id
				}
			}}
			w.s.Send(send("x", 10, at("t", 0)))
			_, reports := w.wait(time.Second)
			if (len(reports) > 0) != slices.Contains(producers, 10) {
				w.t.Errorf("after a response for the producers %v: %q", producers, reports)
			}
		})
	}
}
