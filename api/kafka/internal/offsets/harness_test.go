package offsets

import (
	"context"
	"net"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// The tests in this package cover decoders and responses. Package kafka tests the handlers through a connection.

var (
	commitAPI = &call.API{Key: kmsg.OffsetCommit, Flexible: 8}
	fetchAPI  = &call.API{Key: kmsg.OffsetFetch, Flexible: 6}
)

// conn has the methods that decoders and responses need.
type conn struct {
	call.Conn
	recent call.Recent
}

func (c *conn) Recent() *call.Recent     { return &c.recent }
func (*conn) CountError(kmsg.Key, int16) {}

func newCall(s *call.Server, a *call.API, version int16) *offsetCall {
	return withMemory(&call.Call{Conn: &conn{}, Server: s, API: a, Version: version})
}

// newServer returns a server that knows these topics.
func newServer(t testing.TB, topics ...string) *call.Server {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, topics...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	up := upstream.Open(upstream.Options{Log: zerolog.Nop(), Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", broker.ListenAddrs()[0])
	}})
	t.Cleanup(func() { up.Close() })
	<-up.Ready()
	return &call.Server{Topics: up.Topics()}
}
