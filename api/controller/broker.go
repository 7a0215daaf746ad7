package controller

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/internal/exchange"
	"github.com/kcoord/kcoord/api/kafka/hostacl"
)

const (
	brokerTimeout     = 30 * time.Second // for connecting, and for each request
	maxBrokerResponse = 1 << 20          // bytes; the longest response lists all brokers
	anyBroker         = -1
)

// DialFunc opens a connection to a broker on behalf of one Kafka tool, like kafka.Listener.Dial. The argument client is the
// tool's certificate, and may be nil.
type DialFunc func(ctx context.Context, node int32, client *x509.Certificate) (net.Conn, error)

// Brokers has a DialFunc for each way in which a broker can authenticate a tool. A DialFunc is nil if no listener offers that
// way.
type Brokers struct {
	SASL        DialFunc // the broker expects a login
	Certificate DialFunc // the broker gets a certificate with the tool's subject

	HostACLs func(context.Context) (*hostacl.Set, error) // must be set if SASL or Certificate is set
}

// brokerConn implements access.Broker.
type brokerConn struct {
	conn  net.Conn
	close func()
}

// dialBroker connects to a broker. The connection is closed when ctx ends.
func dialBroker(ctx context.Context, dial DialFunc, client *x509.Certificate) (*brokerConn, error) {
	dialCtx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	conn, err := dial(dialCtx, anyBroker, client)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errBroker, err)
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	return &brokerConn{conn, func() { stop(); conn.Close() }}, nil
}

// Ask implements access.Broker.
func (b *brokerConn) Ask(req kmsg.Request) (kmsg.Response, error) {
	resp := req.ResponseKind()
	if err := exchange.Do(b.conn, req, resp, exchange.Options{Timeout: brokerTimeout, MaxResponse: maxBrokerResponse}); err != nil {
		b.close() // a late response must not answer the next request
		return nil, fmt.Errorf("%w: %w", errBroker, err)
	}
	return resp, nil
}
