package upstream

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/internal/cluster"
)

// markerTimeout limits a WriteTxnMarkers request. The broker responds after its followers have written the markers.
const markerTimeout = 15 * time.Second

// Markers sends transaction markers to the cluster. It has its own connections, so that a broker that is slow to write
// markers does not delay other requests.
type Markers struct {
	b *Broker

	routing sync.Mutex // guards routes and routed
	routes  *link
	routed  map[string]time.Time // when Route last requested each topic

	mu    sync.Mutex       // guards all fields below; never held during a request
	live  []int32          // the brokers in the latest response
	addrs map[int32]string // the latest known addresses of the brokers
	nodes map[int32]*markerLink
}

// markerLink is the connection to one broker.
type markerLink struct {
	mu  sync.Mutex // held while a request is under way
	l   *link
	max int16 // the highest version of WriteTxnMarkers that the broker supports
	// describes reports whether the broker supports the DescribeProducers API.
	describes bool
}

// Markers returns a sender of transaction markers.
func (b *Broker) Markers() *Markers {
	return &Markers{b: b, routes: b.link(), routed: map[string]time.Time{}, addrs: map[int32]string{}, nodes: map[int32]*markerLink{}}
}

// routeAge is how long a route is normally used before it is requested again.
const routeAge = 30 * time.Second

// Route implements marker.Brokers. A second call for a topic within routeAge shows that the last response lacked the topic, or
// named a wrong leader. Route then asks another broker, because a broker that is cut off from the cluster would repeat its
// response forever.
func (m *Markers) Route(ctx context.Context, topics []string) (map[string]marker.Route, error) {
	m.routing.Lock()
	defer m.routing.Unlock()
	now := time.Now()
	maps.DeleteFunc(m.routed, func(_ string, at time.Time) bool { return now.Sub(at) >= routeAge })
	if slices.ContainsFunc(topics, func(t string) bool { _, again := m.routed[t]; return again }) {
		m.routes.moveOn()
	}
	for _, t := range topics {
		m.routed[t] = now
	}
	resp, err := m.metadata(ctx, topics)
	if err != nil {
		return nil, err
	}
	routes := make(map[string]marker.Route, len(resp.Topics))
	for i := range resp.Topics {
		if rt := &resp.Topics[i]; rt.Topic != nil {
			if r, told := routeOf(rt); told {
				routes[*rt.Topic] = r
			}
		}
	}
	return routes, nil
}

// metadata requests the metadata of the given topics, or of all topics if topics is nil. It stores the brokers' addresses. The
// caller must hold the mutex m.routing.
func (m *Markers) metadata(ctx context.Context, topics []string) (*kmsg.MetadataResponse, error) {
	resp, err := m.routes.metadata(ctx, topics, nil)
	switch {
	case err != nil:
		return nil, err
	case len(resp.Brokers) == 0:
		return nil, errNoBrokers
	case m.otherCluster(resp):
		return nil, ErrOtherCluster
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.live = nil
	for _, br := range resp.Brokers {
		m.live = append(m.live, br.NodeID)
		m.addrs[br.NodeID] = hostPort(br.Host, br.Port)
	}
	return resp, nil
}

// liveNodes returns the ids of the brokers in the latest response. Do not change the slice.
func (m *Markers) liveNodes() []int32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.live
}

// otherCluster reports whether a response has a different cluster id than the one that kcoord knows. Markers must not be sent to
// that other cluster.
func (m *Markers) otherCluster(resp *kmsg.MetadataResponse) bool {
	c, known := m.b.Cluster()
	return known && c.ID != "" && resp.ClusterID != nil && *resp.ClusterID != c.ID
}

// routeOf returns the route of a topic. It returns false if the broker's error does not tell whether the topic exists.
func routeOf(t *kmsg.MetadataResponseTopic) (r marker.Route, told bool) {
	switch t.ErrorCode {
	case kerr.UnknownTopicOrPartition.Code, kerr.InvalidTopicException.Code:
		return marker.Route{Absent: true}, true
	case 0, kerr.LeaderNotAvailable.Code:
	default:
		return r, false
	}
	r.TopicID = t.TopicID
	r.Leaders = make(map[int32]int32, len(t.Partitions))
	for _, p := range t.Partitions {
		r.Leaders[p.Partition] = p.Leader
		if p.ErrorCode == kerr.LeaderNotAvailable.Code {
			r.Leaders[p.Partition] = -1
		}
	}
	return r, true
}

// Write implements marker.Brokers. From version 2 on, the request contains the transaction version. With it, the broker
// can refuse a marker of transaction version 2 that arrives during the producer's next transaction (KIP-1228).
func (m *Markers) Write(ctx context.Context, node int32, req *kmsg.WriteTxnMarkersRequest) (*kmsg.WriteTxnMarkersResponse, error) {
	n := m.node(node)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.l.open(ctx); err != nil {
		return nil, err
	}
	req.Version = min(2, n.max)
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	if err := n.l.ask(ctx, req, resp); err != nil {
		return nil, fmt.Errorf("%w: %w", marker.ErrUnanswered, err)
	}
	return resp, nil
}

func (m *Markers) node(id int32) *markerLink {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.nodes[id]
	if n == nil {
		n = &markerLink{max: 1}
		n.l = m.b.expecting(id, m.b.newLink(func(ctx context.Context) (net.Conn, error) { return m.dial(ctx, id) }))
		n.l.clientID = new(cluster.ClientID) // a sidecar must forward the markers to its broker, and not apply them to its own groups
		n.l.await = m.b.awaitCluster
		n.l.onVersions = func(resp *kmsg.ApiVersionsResponse) {
			if last := cluster.MaxVersion(resp, kmsg.WriteTxnMarkers); last >= 0 {
				n.max = last
			}
			if cluster.MaxVersion(resp, kmsg.DescribeProducers) >= 0 {
				n.describes = true
			}
		}
		m.nodes[id] = n
	}
	return n
}

// dial connects to a broker. For the broker behind kcoord it cannot use the address in Metadata, because that broker advertises
// kcoord's address instead of its own.
func (m *Markers) dial(ctx context.Context, id int32) (net.Conn, error) {
	m.mu.Lock()
	addr, known, alone := m.addrs[id], m.addrs[id] != "", len(m.live) == 1
	m.mu.Unlock()
	c, _ := m.b.Cluster()
	switch {
	case !m.b.gateway() && (alone || id == c.NodeID):
		return m.b.dialUpstream(ctx)
	case !known:
		return nil, fmt.Errorf("upstream: the address of broker %d is not known yet", id)
	}
	return m.b.dialAdvertised(ctx, addr)
}

// Close closes the connections. No other call may be running.
func (m *Markers) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.routes.close()
	for _, n := range m.nodes {
		n.l.close()
	}
}
