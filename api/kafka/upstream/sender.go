package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
)

// These constants limit the connections of a sender to one broker. Each connection has at most one request in flight.
const (
	maxLinks       = 8
	maxCommitLinks = 64 // additional links for OffsetCommit: each request covers only one group, and waits for replication
)

// sender implements cluster.Sender. It opens a connection only if all others to the broker are busy.
type sender struct {
	b     *Broker
	addrs *Markers                    // knows how to reach each broker
	await func(context.Context) error // see link.await

	mu     sync.Mutex
	pools  map[int32]*pool
	closed bool
}

type pool struct {
	asking, committing chan struct{} // semaphores with one element for each link in use; committing is for OffsetCommit
	idle               []*link
}

func (p *pool) busyWith(req kmsg.Request) chan struct{} {
	if req.Key() == kmsg.OffsetCommit.Int16() {
		return p.committing
	}
	return p.asking
}

// Sender returns a sender of requests with kcoord's account, and the function that closes its connections.
func (b *Broker) Sender() (_ cluster.Sender, closeAll func()) {
	s := &sender{b: b, addrs: b.Markers(), await: b.awaitCluster, pools: map[int32]*pool{}}
	return s, s.close
}

// OwnBroker is like Sender, but reaches only the broker behind a sidecar. It also works before that broker knows its cluster's
// brokers.
func (b *Broker) OwnBroker() (_ kmsg.Requestor, closeAll func()) {
	s := &sender{b: b, addrs: b.Markers(), await: b.awaitClusterID, pools: map[int32]*pool{}}
	return cluster.Broker(s, cluster.AnyBroker), s.close
}

func (s *sender) Send(ctx context.Context, node int32, req kmsg.Request) (resp kmsg.Response, err error) {
	l, p, err := s.take(ctx, node, req)
	if err != nil {
		return nil, cluster.NotSent{Cause: err}
	}
	defer s.release(l, p, req)
	if bug := panics.Catch(func() { resp, err = s.sendOrRetry(ctx, l, req) }); bug != nil {
		l.close() // after a panic, the connection may have an unread response, or the broker's identity may not have been checked
		return nil, bug
	}
	return resp, err
}

func (s *sender) sendOrRetry(ctx context.Context, l *link, req kmsg.Request) (kmsg.Response, error) {
	wasOpen := l.nc != nil
	resp, err := s.send(ctx, l, req)
	if err != nil && wasOpen && l.nc == nil && ctx.Err() == nil && !errors.Is(err, os.ErrDeadlineExceeded) && isRead(req) {
		return s.send(ctx, l, req) // retry, because the broker may have closed the connection as idle
	}
	return resp, err
}

// isRead reports whether a request is one of the read-only requests that clients or operators wait for. Such a request is safe to
// send again.
func isRead(req kmsg.Request) bool {
	return slices.Contains([]kmsg.Key{
		kmsg.Metadata, kmsg.FindCoordinator, kmsg.DescribeGroups, kmsg.DescribeTransactions, kmsg.ListGroups, kmsg.ListTransactions, kmsg.OffsetFetch,
		kmsg.ListOffsets, kmsg.Fetch, kmsg.ApiVersions, kmsg.DescribeConfigs,
	}, kmsg.Key(req.Key()))
}

func (s *sender) send(ctx context.Context, l *link, req kmsg.Request) (kmsg.Response, error) {
	if err := l.open(ctx); err != nil {
		return nil, cluster.NotSent{Cause: err}
	}
	if s.b.o.HasNoClients && fetchesOffsetsTopic(req) && responderOf(l.versions).Instance != "" {
		return nil, cluster.NotSent{Cause: cluster.ErrBehindKcoord}
	}
	version := min(req.MaxVersion(), cluster.MaxVersion(l.versions, kmsg.Key(req.Key())))
	if own := s.b.Versions(); s.b.o.HasSidecars && own != nil {
		version = min(version, cluster.MaxVersion(own, kmsg.Key(req.Key()))) // a sidecar may announce versions that its broker lacks; assume that its broker has the same versions as this node's broker
	}
	if version < 0 {
		return nil, fmt.Errorf("upstream: %s: %w", kmsg.NameForKey(req.Key()), cluster.ErrUnsupported)
	}
	if limit := req.GetVersion(); limit == 0 || limit > version {
		req.SetVersion(version)
	}
	resp := req.ResponseKind()
	if err := l.ask(ctx, req, resp); err != nil {
		return nil, err
	}
	s.b.denials.observeNames(req, resp)
	return resp, nil
}

func fetchesOffsetsTopic(req kmsg.Request) bool {
	fetch, ok := req.(*kmsg.FetchRequest)
	return ok && slices.ContainsFunc(fetch.Topics, func(t kmsg.FetchRequestTopic) bool { return t.Topic == entity.Topic(entity.Group) })
}

// take returns a link for the caller's sole use.
func (s *sender) take(ctx context.Context, node int32, req kmsg.Request) (*link, *pool, error) {
	s.mu.Lock()
	p := s.pools[node]
	if p == nil {
		p = &pool{asking: make(chan struct{}, maxLinks), committing: make(chan struct{}, maxCommitLinks)}
		s.pools[node] = p
	}
	s.mu.Unlock()
	select {
	case p.busyWith(req) <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(p.idle)
	if n == 0 {
		return s.newLink(node), p, nil
	}
	l := p.idle[n-1]
	p.idle = p.idle[:n-1]
	return l, p, nil
}

// release returns a link to its pool. After a throttled Fetch, the broker ignores the connection for the throttle time.
// The link stays busy until then, so that a quota for records does not delay other requests.
func (s *sender) release(l *link, p *pool, req kmsg.Request) {
	if req.Key() == kmsg.Fetch.Int16() && l.nc != nil && l.throttle > 0 {
		time.AfterFunc(l.throttle, func() { s.put(l, p, req) })
		return
	}
	s.put(l, p, req)
}

func (s *sender) put(l *link, p *pool, req kmsg.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		l.close()
	}
	if l.nc != nil {
		p.idle = append(p.idle, l)
	} else { // put a closed link where take picks it last: a broker at its connection limit would refuse the new connection
		p.idle = slices.Insert(p.idle, 0, l)
	}
	<-p.busyWith(req)
}

func (s *sender) newLink(node int32) *link {
	l := s.b.link()
	if node != cluster.AnyBroker {
		l = s.b.expecting(node, s.b.newLink(func(ctx context.Context) (net.Conn, error) { return s.dial(ctx, node) }))
	}
	l.await = s.await
	l.timeout = markerTimeout // a long timeout, because writes wait for replicas; callers can set shorter deadlines
	l.denials = nil           // the sender's callers report denied rights on topics and on the cluster
	if !s.b.o.HasNoClients {  // kcoord watch keeps the default client id: it belongs to no quorum, so sidecars should treat it as an ordinary client
		l.clientID = new(cluster.ClientID)
	}
	return l
}

// dial connects to a broker at its current address.
func (s *sender) dial(ctx context.Context, node int32) (net.Conn, error) {
	if n := s.b.Node(node); n != nil {
		return s.b.dialAdvertised(ctx, n.Addr())
	}
	if err := s.refreshAddresses(ctx); err != nil {
		return nil, err
	}
	return s.addrs.dial(ctx, node)
}

func (s *sender) refreshAddresses(ctx context.Context) error {
	s.addrs.routing.Lock()
	defer s.addrs.routing.Unlock()
	defer s.addrs.routes.close()
	_, err := s.addrs.metadata(ctx, []string{})
	return err
}

// close closes the idle connections. Those in use are closed after their request.
func (s *sender) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, p := range s.pools {
		for _, l := range p.idle {
			l.close()
		}
	}
}
