package kafka

import (
	"context"
	"crypto/x509"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/peer/reroute"
)

// Listener is one entry of the setting listeners. It stands in front of one listener of the brokers.
type Listener struct {
	Name string
	// Advertised is the host:port where clients find the coordinator. If it is empty, each client gets the address that
	// it has connected to.
	Advertised string
	// Gateway has a port for each broker of a cluster. It is nil if kcoord is a sidecar of one broker.
	Gateway *proxy.Gateway
	// MayTakePort is nil unless a sidecar shares its port with its broker. It reports whether the sidecar may listen on the port
	// now. For that, the broker must be listening at the address to which Dial connects, and the sidecar's listener must be as
	// strict as the broker's. The sidecar leaves the port free while the broker is down, because the broker may need it at its
	// next start.
	MayTakePort func() bool
	// IsForReplication reports whether the brokers reach each other on this listener. It is nil unless kcoord is a sidecar.
	IsForReplication func() bool

	TLS       *ssl.Stores // nil: connections are not encrypted
	SASL      bool        // clients must authenticate with SASL
	Authorize bool        // kcoord asks the broker about the rights of clients
	// AuthorizeIfNeeded is like Authorize, but applies only while a broker may have an authorizer. It needs
	// upstream.Options.WatchAuthorizer.
	AuthorizeIfNeeded bool

	// Dial opens a client's own connection to a broker, or to any broker if node is negative. The connection must not
	// have the identity of kcoord's account. The certificate is nil if the client has none. Default: a plain connection
	// from Options.Upstream.
	Dial func(ctx context.Context, node int32, client *x509.Certificate) (net.Conn, error)
}

// port is a socket of a listener. A gateway's listener has one for each broker.
type port struct {
	listener  *Listener
	node      int32 // the id of the broker that the port stands for; -1: kcoord's own port
	l         net.Listener
	gate      *reroute.Gate // nil unless a quorum can move the broker to another gateway
	dials     dialQueue
	announced atomic.Pointer[announcement]
	versions  atomic.Pointer[kmsg.ApiVersionsResponse] // see shareVersions
	reachedAt time.Time                                // when followBroker last connected to the broker

	lacksCoordinator atomic.Bool // the broker's group coordinator did not start in time, so GroupOperations no longer waits for it

	describedBroker atomic.Int32 // the broker id that last worked in describeOwnBroker
}
