package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Node is one broker of the cluster, in gateway mode.
type Node struct {
	ID int32
	b  *Broker

	mu         sync.Mutex
	addr       string
	versions   *kmsg.ApiVersionsResponse
	versionsAt time.Time // when the versions were requested; zero if they must be requested again
	asking     sync.Mutex
}

// nodes contains the known brokers of the cluster. It is never changed after it was stored.
type nodes struct {
	all  map[int32]*Node // including those that Metadata does not contain now, because they are down
	live []int32         // sorted ids of the brokers in the latest refresh
}

func (b *Broker) gateway() bool { return len(b.o.Seeds) > 0 }

// Node returns the broker with an id, or nil if no refresh has ever shown it.
func (b *Broker) Node(id int32) *Node { return b.nodes.Load().all[id] }

// Live returns the sorted ids of the brokers in the latest refresh. Do not change the slice.
func (b *Broker) Live() []int32 { return b.nodes.Load().live }

// setNodes stores the brokers of the cluster.
func (b *Broker) setNodes(brokers []kmsg.MetadataResponseBroker) {
	old := b.nodes.Load()
	now := &nodes{all: map[int32]*Node{}}
	maps.Copy(now.all, old.all)
	for _, br := range brokers {
		n := now.all[br.NodeID]
		if n == nil {
			n = &Node{ID: br.NodeID, b: b}
			now.all[br.NodeID] = n
		}
		n.setAddr(hostPort(br.Host, br.Port))
		now.live = append(now.live, br.NodeID)
	}
	slices.Sort(now.live)
	if !slices.Equal(now.live, old.live) {
		b.nodes.Store(now)
		b.o.Log.Info().Ints32("nodes", now.live).Msg("the brokers of the cluster have changed")
	}
	if b.o.OnBrokers != nil {
		b.o.OnBrokers(now.live)
	}
}

func (n *Node) setAddr(to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.addr != to {
		n.addr, n.versionsAt = to, time.Time{}
	}
}

// Addr returns the latest known address of the broker.
func (n *Node) Addr() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.addr
}

// Lost must be called when a connection breaks. The broker may have been upgraded when it returns, so its versions are
// requested again.
func (n *Node) Lost() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.versionsAt = time.Time{}
}

// versionsRetry is the pause after a failed request for versions.
const versionsRetry = time.Second

// Versions returns the broker's ApiVersions response, which may be up to versionsAge old. If the broker cannot be
// asked, it returns an older response, that of another broker, or nil.
func (n *Node) Versions(ctx context.Context) *kmsg.ApiVersionsResponse {
	n.asking.Lock()
	defer n.asking.Unlock()
	n.mu.Lock()
	known, old := n.versions, time.Since(n.versionsAt) >= versionsAge
	n.mu.Unlock()
	if !old {
		return cmp.Or(known, n.b.Versions())
	}
	l := n.b.linkTo(n.Addr())
	l.mechanism = nil // brokers answer ApiVersions before the login
	l.onVersions = func(r *kmsg.ApiVersionsResponse) { known = r }
	err := l.open(ctx)
	l.close()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.versionsAt = time.Now()
	if err != nil {
		n.versionsAt = n.versionsAt.Add(versionsRetry - versionsAge)
	}
	n.versions = known
	return cmp.Or(known, n.b.Versions())
}

// dialAny connects to any broker of the cluster. If the argument first is an address, dialAny tries it before all
// others. It also returns the address of the broker that it has connected to.
func (b *Broker) dialAny(ctx context.Context, first string, tls Handshake) (net.Conn, string, error) {
	if at := b.current.Load(); first == "" && at != nil {
		first = *at
	}
	var errs []error
	for _, addr := range startingWith(first, b.addresses()) {
		nc, err := b.dialTo(ctx, addr, tls)
		if err == nil {
			return nc, addr, nil
		}
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	return nil, first, fmt.Errorf("%w: %w", errNoneReachable, errors.Join(errs...))
}

var errNoneReachable = errors.New("upstream: no broker of the cluster can be reached")

// addresses returns the addresses of the live brokers, and then the seeds.
func (b *Broker) addresses() []string {
	all := b.liveAddresses()
	for _, addr := range b.o.Seeds {
		if !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	return all
}

func (b *Broker) liveAddresses() []string {
	var all []string
	known := b.nodes.Load()
	for _, id := range known.live {
		all = append(all, known.all[id].Addr())
	}
	return all
}

// startingWith rotates a list of addresses to begin with a given one. So each broker gets its turn, even if others
// fail.
func startingWith(first string, all []string) []string {
	if first == "" {
		return all
	}
	i := slices.Index(all, first)
	if i < 0 {
		return append([]string{first}, all...)
	}
	return slices.Concat(all[i:], all[:i])
}
