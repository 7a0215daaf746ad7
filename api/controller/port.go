package controller

import (
	"bytes"
	"context"
	"crypto/tls"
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
)

const (
	maxUnidentified  = 64               // connections that have not yet sent their first four bytes
	maxKafkaClients  = 64               // connections of Kafka's tools
	handshakeTimeout = 10 * time.Second // for the TLS handshake
	idleTimeout      = 10 * time.Minute // for the next request and its response
	acceptBackoff    = 50 * time.Millisecond
)

// Options configures a Port.
type Options struct {
	Address string
	TLS     TLSFiles // empty: no TLS, and only loopback addresses
	Log     zerolog.Logger
}

// Port accepts and opens the connections of a node of a quorum.
type Port struct {
	listener net.Listener
	files    TLSFiles
	tls      atomic.Pointer[tls.Config] // nil without TLS
	log      zerolog.Logger
	refusals zerolog.Logger // rate-limited, because a misconfigured node retries many times a second
	services map[Service]*serviceListener

	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	unidentified, kafkaClients, replicas connections
}

// Listen opens the port. Connections wait until Serve is called.
func Listen(o Options) (*Port, error) {
	p := &Port{
		files: o.TLS, log: o.Log, refusals: o.Log.Sample(&zerolog.BurstSampler{Burst: 3, Period: 10 * time.Second}),
		services:     map[Service]*serviceListener{},
		unidentified: connections{limit: maxUnidentified},
		kafkaClients: connections{limit: maxKafkaClients},
		replicas:     connections{limit: math.MaxInt},
	}
	if err := p.ReloadTLS(); err != nil {
		return nil, err
	}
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
func (p *Port) Serve(clusterID string, replica Replica) error {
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
			err := p.route(conn, &session{clusterID: clusterID, replica: replica, log: p.log, caller: audit.Caller{Address: client}})
			if err == nil {
				return
			}
			conn.Close()
			if !isDisconnect(err) {
				p.refusals.Warn().Err(err).Str("client", client).Msg("closed a connection to the quorum port")
			}
		})
	}
}

// isDisconnect reports whether an error only says that a connection has ended or was idle.
func isDisconnect(err error) bool {
	op, isNetwork := errors.AsType[*net.OpError](err)
	return errors.Is(err, io.EOF) || isNetwork && op.Op != "remote error" // a remote error is a TLS alert
}

// route serves a connection, or hands it to its service. After an error, the caller closes the connection.
func (p *Port) route(raw net.Conn, s *session) error {
	conn, first, err := p.identify(raw, s)
	if err != nil {
		return err
	}
	service, isNode := parseService(first)
	switch {
	case !isNode:
		p.kafkaClients.add(conn)
		defer p.kafkaClients.remove(conn)
		return s.serve(p.ctx, io.MultiReader(bytes.NewReader(first), conn), conn)
	case service == Raft:
		p.replicas.add(conn)
		defer p.replicas.remove(conn)
		s.replica.ServeConn(conn)
		return conn.Close()
	case p.services[service] == nil:
		return fmt.Errorf("this build of kcoord does not know service %d", service)
	}
	return p.services[service].deliver(conn)
}

// identify authenticates a client and reads its first four bytes.
func (p *Port) identify(raw net.Conn, s *session) (conn net.Conn, first []byte, err error) {
	defer p.unidentified.remove(raw)
	conn = raw
	if config := p.tls.Load(); config != nil {
		secure := tls.Server(raw, config)
		if conn, err = handshake(p.ctx, secure); err != nil {
			return nil, nil, err
		}
		s.caller.User = secure.ConnectionState().PeerCertificates[0].Subject.String()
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
