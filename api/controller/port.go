package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/panics"
)

const (
	maxUnidentified = 64               // connections that have not yet sent their first four bytes
	maxKafkaClients = 64               // connections of Kafka's tools
	idleTimeout     = 10 * time.Minute // for the next request and its response
	acceptBackoff   = 50 * time.Millisecond
)

// tlsRecord is the start of a TLS handshake.
var tlsRecord = []byte{0x16, 0x03}

// Options configures a Port.
type Options struct {
	Address               string
	TLS                   *ssl.Stores   // nil: no TLS, and only loopback addresses
	AuthenticationTimeout time.Duration // for a TLS handshake, and for a SASL login
	Log                   zerolog.Logger

	// Authorize is true if a broker authorizes the requests of tools.
	Authorize bool
	// Nodes lists the certificates that belong to nodes, each by its principal or by "URI:" and a subject alternative name. If
	// Nodes is empty, the default depends on Authorize. Without Authorize, every trusted certificate belongs to a node. With
	// Authorize, only certificates with this node's own subject do.
	Nodes []string
}

// Port is the network endpoint of one node in a quorum. It accepts the node's incoming connections, and dials its outgoing ones.
type Port struct {
	listener net.Listener
	options  Options
	nodes    atomic.Pointer[[]string]
	refusals zerolog.Logger // rate-limited, because a misconfigured node retries many times a second
	services map[Service]*serviceListener

	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	unidentified, kafkaClients, replicas connections
}

// Listen opens the port. Connections wait until Serve is called.
func Listen(o Options) (*Port, error) {
	p := &Port{
		options: o, refusals: o.Log.Sample(&zerolog.BurstSampler{Burst: 3, Period: 10 * time.Second}),
		services:     map[Service]*serviceListener{},
		unidentified: connections{limit: maxUnidentified},
		kafkaClients: connections{limit: maxKafkaClients},
		replicas:     connections{limit: math.MaxInt},
	}
	p.SetNodes(o.Nodes)
	config := net.ListenConfig{Control: p.checkAddress}
	var err error
	if p.listener, err = config.Listen(context.Background(), "tcp", o.Address); err != nil {
		return nil, fmt.Errorf("cannot open the quorum port (quorum.listen): %w", err)
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p, nil
}

// Addr returns the address that the port listens on.
func (p *Port) Addr() net.Addr { return p.listener.Addr() }

// Serve serves connections for the replica of a cluster. It returns nil after Close.
func (p *Port) Serve(clusterID string, replica Replica, brokers Brokers) error {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	for {
		conn, err := p.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil { // for example, too many open files
			p.refusals.Warn().Err(err).Msg("the quorum port cannot accept a connection")
			time.Sleep(acceptBackoff)
			continue
		}
		p.unidentified.add(conn)
		handlers.Go(func() {
			client := conn.RemoteAddr().String()
			s := &session{
				clusterID: clusterID, replica: replica, log: p.options.Log, caller: audit.Caller{Address: client},
				brokers: brokers, loginTimeout: p.options.AuthenticationTimeout,
			}
			err := panics.Try(func() error { return p.route(conn, s) })
			if err == nil {
				return
			}
			conn.Close()
			if errors.Is(err, errBroker) || !isDisconnect(err) {
				p.refusals.Warn().Err(err).Str("client", client).Msg("closed a connection to the quorum port")
			}
		})
	}
}

// isDisconnect reports whether an error only says that a connection has ended or was idle.
func isDisconnect(err error) bool {
	op, isNetwork := errors.AsType[*net.OpError](err)
	hasClosed := errors.Is(err, io.EOF) || errors.Is(err, localuser.ErrUnknown) // the kernel cannot identify the user of a closed socket
	return hasClosed || isNetwork && op.Op != "remote error"                    // a remote error is a TLS alert
}

// route authenticates a new connection. It then serves the connection's Kafka requests, or hands the connection to the raft
// replica if it comes from another node. After an error, the caller must close the connection.
func (p *Port) route(raw net.Conn, s *session) error {
	conn, first, err := p.identify(raw, s)
	if err != nil {
		return err
	}
	service, isService := parseService(first)
	nodeErr := p.checkNode(conn)
	switch {
	case !isService:
		p.kafkaClients.add(conn)
		defer p.kafkaClients.remove(conn)
		s.conn, s.hasAllRights = conn, nodeErr == nil && (s.peer != nil || !p.options.Authorize)
		return s.serve(p.ctx, io.MultiReader(bytes.NewReader(first), conn))
	case nodeErr != nil:
		return nodeErr
	case service != Raft:
		return errors.New("the caller has not shown its cluster id, so it is not a member of this quorum: check its quorum.* settings")
	}
	p.replicas.add(conn)
	defer p.replicas.remove(conn)
	s.replica.ServeConn(conn)
	return conn.Close()
}

// identify authenticates a client and reads its first four bytes.
func (p *Port) identify(raw net.Conn, s *session) (conn net.Conn, first []byte, err error) {
	defer p.unidentified.remove(raw)
	conn = raw
	if p.options.TLS != nil {
		ctx, cancel := context.WithTimeout(p.ctx, p.options.AuthenticationTimeout)
		defer cancel()
		secure, err := p.options.TLS.Accept(ctx, raw)
		if err != nil {
			return nil, nil, err
		}
		conn, s.peer = secure, secure.Peer()
		s.caller.Principal = ssl.Principal(s.peer)
	}
	if err := conn.SetDeadline(time.Now().Add(idleTimeout)); err != nil {
		return nil, nil, err
	}
	first = make([]byte, 4)
	if _, err := io.ReadFull(conn, first); err != nil {
		return nil, nil, err
	}
	if bytes.HasPrefix(first, tlsRecord) {
		return nil, nil, errors.New("the client uses TLS, but this node does not: set quorum.ssl.* on all nodes")
	}
	return conn, first, conn.SetDeadline(time.Time{})
}

// Close closes the port and its connections, except those that a Listener has returned.
func (p *Port) Close() error {
	p.cancel()
	p.unidentified.close()
	p.kafkaClients.close()
	p.replicas.close()
	if err := p.listener.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}
