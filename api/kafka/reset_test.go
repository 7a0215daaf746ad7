package kafka

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// onConnect is a hook of franz-go. It runs after the response to ApiVersions.
type onConnect func()

func (f onConnect) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) { f() }

func TestFranzRepeatsItsFirstRequestAfterAnElection(t *testing.T) {
	s := newTestServer(t, replyOK, leading)
	f, q := newFollowingServer(t)
	end := q.followServer(t, s)
	elect := sync.OnceFunc(func() {
		end()
		q.followServer(t, s)
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(f.client().nc.RemoteAddr().String()), kgo.WithHooks(onConnect(elect)), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.SeedBrokers()[0].RetriableRequest(t.Context(), heartbeatOf("g")); err != nil {
		t.Error(err)
	}
}
