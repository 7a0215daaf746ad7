package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/server/clientpath"
	"github.com/kcoord/kcoord/internal/net/localuser"
)

// watchClientPath keeps testing whether a client can reach the coordinator, until the shutdown.
func (s *server) watchClientPath() {
	var listeners []clientpath.Listener
	security := "#" // stored test results are discarded if these settings change, because they decide whether a listener admits kcoord's account
	for _, l := range s.clientListeners {
		listeners = append(listeners, s.pathListener(l))
		security += fmt.Sprintf(" %s:%s:%t", l.Name, l.config.Protocol, l.config.SSL.ChecksClients())
	}
	if folder := s.config.Data; folder != "" {
		s.clientPath.Remember(datafolder.WorkedPaths(folder, security), func(steps []string) error {
			return datafolder.RememberPaths(folder, security, steps)
		})
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.clientPath.Run(ctx, listeners, s.pathView) })
	go s.timeProblems(ctx) // the shutdown does not wait for this goroutine, which blocks if a shard hangs
	go s.watchTxnIDs(ctx)  // the same holds here
	s.onClose(func(context.Context) error { cancel(); running.Wait(); return nil })
}

func (s *server) pathView() (v clientpath.View, hasBroker bool) {
	c, _ := s.upstream.Cluster()
	v = clientpath.View{
		Instance: s.instance, Node: clientpath.None, Leader: clientpath.None, IsGateway: s.isGateway(), Broker: c.NodeID,
		HasDataBrokers: s.layout.HasDataBrokers(),
	}
	if q := s.quorum; q != nil {
		v.Node = q.NodeID()
		if leader, isKnown := q.Leader(); isKnown && q.roles.hasLeader() {
			v.Leader = leader.Node
		}
	}
	if l := s.replicationPort(); l != nil { // kcoord's account may have no login there, and other brokers may still have that port
		v.Skipped = l.Name
	}
	if v.IsGateway {
		v.Brokers = s.upstream.Live()
	} else if f := s.layout.Facts(); f != nil {
		v.Brokers = slices.DeleteFunc(slices.Sorted(maps.Keys(f.Sidecars)), func(id int32) bool { return id == v.Broker })
	}
	return v, s.listening.Load() && s.hasPorts() && s.checkBroker(s.upstream) == nil
}

// pathListener returns the functions with which package clientpath tests a listener. The functions connect with kcoord's own
// account, but log in only at this node's own socket, which leads to this node's broker. They do not verify certificates, because
// that account and the clients may trust different certificates.
func (s *server) pathListener(l *clientListener) clientpath.Listener {
	p := clientpath.Listener{Advertised: l.Advertised}
	if len(s.clientListeners) > 1 {
		p.Name = l.Name
	}
	if s.quorum != nil {
		p.Advertised = s.quorum.addresses[l.Name].String()
	}
	var a upstream.Account
	var tlsErr, saslErr error // settings that do not suit this listener fail only the connection test, not kcoord's start
	settings := account.ThroughSidecar(l.config.Upstream, l.config)
	if settings.Protocol.HasTLS() {
		a.TLS, tlsErr = account.Unverified(settings.SSL, s.openStores)
	}
	if settings.Protocol.HasSASL() {
		a.SASL, saslErr = s.openLogin(l.Name)
	}
	p.Enter = func(ctx context.Context) (*kmsg.MetadataResponse, *kmsg.FindCoordinatorResponse, error) {
		if err := cmp.Or(tlsErr, saslErr); err != nil {
			return nil, nil, err
		}
		socket, a := l.socket.Addr().String(), a
		if l.shared != nil { // another process may have taken the shared port, so log in only if the socket belongs to kcoord's Unix user
			a.Guard = upstream.Guard{User: localuser.ByID(os.Geteuid()), Addresses: []string{socket}}
		}
		return askForCoordinator(ctx, socket, cmp.Or(p.Advertised, socket), a)
	}
	p.Identify = func(ctx context.Context, address string) (upstream.Responder, *x509.Certificate, error) {
		if tlsErr != nil {
			return upstream.Responder{}, nil, tlsErr
		}
		return identify(ctx, address, a)
	}
	return p
}

func askForCoordinator(ctx context.Context, socket, advertised string, a upstream.Account) (*kmsg.MetadataResponse, *kmsg.FindCoordinatorResponse, error) {
	conn, err := upstream.ConnectToSelf(ctx, socket, advertised, a)
	if err != nil {
		return nil, nil, err
	}
	defer conn.Close()
	found, err := conn.Ask(&kmsg.FindCoordinatorRequest{Version: 1, CoordinatorKey: upstream.ProbeID})
	if err != nil {
		return nil, nil, err
	}
	return conn.Metadata, found.(*kmsg.FindCoordinatorResponse), nil
}

func identify(ctx context.Context, address string, a upstream.Account) (_ upstream.Responder, certificate *x509.Certificate, _ error) {
	nc, err := a.Dial(ctx, address)
	if err != nil {
		return upstream.Responder{}, nil, err
	}
	defer nc.Close()
	if secured, ok := nc.(*tls.Conn); ok {
		certificate = secured.ConnectionState().PeerCertificates[0]
	}
	r, err := upstream.Identify(ctx, nc)
	return r, certificate, err
}

// NodeID implements kafka.Quorum.
func (q *quorumNode) NodeID() int32 { return q.membership.NodeID }
