package admin

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// staleConn gets no response after the next restart of the brokers. The client learns that only when it reads.
type staleConn struct {
	net.Conn
	openedAfter int32
	restarts    *atomic.Int32
}

func (c staleConn) Read(b []byte) (int, error) {
	if c.restarts.Load() != c.openedAfter {
		return 0, io.EOF
	}
	return c.Conn.Read(b)
}

func TestFirstQuestionAfterARollingRestart(t *testing.T) {
	fake, err := kfake.NewCluster(kfake.NumBrokers(3))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	var restarts atomic.Int32
	b, err := NewBroker(kgo.SeedBrokers(fake.ListenAddrs()[0]), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return staleConn{conn, restarts.Load(), &restarts}, err
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	if _, err := kmsg.NewPtrListGroupsRequest().RequestWith(t.Context(), b.raw); err != nil { // connects to each broker
		t.Fatal(err)
	}
	restarts.Add(1)
	if _, err := b.info.DescribeTxns(t.Context(), "billing"); err != nil {
		t.Error(err)
	}
}
