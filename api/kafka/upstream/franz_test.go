package upstream

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestClientReachesABrokerThatHasJustAdvertisedItsSidecar(t *testing.T) {
	b := newBroker()
	up := b.open(t, Options{
		Refresh: time.Hour,
		DialTo:  func(ctx context.Context, _ string) (net.Conn, error) { return b.dial(ctx) },
		IsSelf:  func(net.Conn) bool { return true },
	})
	<-up.Ready()
	b.with(func() { b.nodes = []int32{1} }) // gives it a new address
	client, err := kgo.NewClient(up.ClientOptions()...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Broker(1).Request(t.Context(), kmsg.NewPtrMetadataRequest()); err != nil {
		t.Error(err)
	}
}
