package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/wait"
)

// checkInterval is the time between two checks of a broker.
const checkInterval = time.Second

// Node is one broker of the cluster, in gateway mode. A goroutine checks whether it responds, because Metadata lists a
// dead broker until its session at the controller has expired. The goroutine keeps its connection, so a broker that has
// reached its limit of connections does not look dead.
type Node struct {
	ID   int32
	b    *Broker
	wake chan struct{} // requests a check

	mu       sync.Mutex
	addr     string
	versions *kmsg.ApiVersionsResponse
	down     error         // the result of the latest check
	checked  chan struct{} // closed when the next check has ended; nil if none is requested or running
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
func (b *Broker) Live() []int32 {
	if known := b.nodes.Load(); known != nil {
		return known.live
	}
	return nil
}

// setNodes stores the brokers of the cluster.
func (b *Broker) setNodes(ctx context.Context, brokers []kmsg.MetadataResponseBroker) {
	old := b.nodes.Load()
	now := &nodes{all: map[int32]*Node{}}
	maps.Copy(now.all, old.all)
	for _, br := range brokers {
		n := now.all[br.NodeID]
		if n == nil {
			n = &Node{ID: br.NodeID, b: b, wake: make(chan struct{}, 1)}
			now.all[br.NodeID] = n
			go n.watch(ctx)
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
		n.addr = to
		n.requestCheck()
	}
}

// Addr returns the latest known address of the broker.
func (n *Node) Addr() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.addr
}

// Lost must be called when a connection breaks. The broker may be dead, or may return in another version, so it is
// checked at once.
func (n *Node) Lost() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.requestCheck()
}

// requestCheck starts a check, after the one that is running. REQUIRES mu.
func (n *Node) requestCheck() {
	if n.checked == nil {
		n.checked = make(chan struct{})
	}
	wait.Signal(n.wake)
}

// Down returns why the broker cannot be used, or nil. If a check is running, Down waits for it to finish, unless the broker was
// already down.
func (n *Node) Down(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if checked := n.checked; checked != nil && n.down == nil {
		n.mu.Unlock()
		ctx, cancel := context.WithTimeout(ctx, n.b.o.Timeout+checkInterval) // a throttled check takes longer
		defer cancel()
		_ = n.b.await(ctx, checked)
		n.mu.Lock()
	}
	return n.down
}

// Versions returns the broker's latest ApiVersions response. If the broker has never answered, it returns that of
// another broker, or nil.
func (n *Node) Versions(ctx context.Context) *kmsg.ApiVersionsResponse {
	_ = n.Down(ctx) // only waits for the check
	n.mu.Lock()
	defer n.mu.Unlock()
	return cmp.Or(n.versions, n.b.Versions())
}

// watch checks the broker periodically until ctx ends. If the broker has left the cluster, watch checks it only when a check is
// requested.
func (n *Node) watch(ctx context.Context) {
	l := n.b.expecting(n.ID, n.b.newLink(nil))
	l.dial = func(ctx context.Context) (net.Conn, error) {
		l.addr = n.Addr()
		return n.b.dialAdvertised(ctx, l.addr)
	}
	defer l.close()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.wake:
			n.check(ctx, l)
		case <-time.After(checkInterval + l.throttle):
			if slices.Contains(n.b.Live(), n.ID) {
				n.Lost()
			}
		}
	}
}

func (n *Node) check(ctx context.Context, l *link) {
	if l.addr != n.Addr() {
		l.close()
	}
	l.versionsAt = time.Time{} // makes open send a request
	err := l.open(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	if errors.Is(err, ErrOtherBroker) && !errors.Is(n.down, ErrOtherBroker) {
		n.b.o.Log.Error().Err(err).Int32("node", n.ID).Str("broker", l.addr).Msg("kcoord forwards nothing to this address")
	}
	n.down = err
	if err == nil && !reflect.DeepEqual(n.versions, l.versions) { // keep the old pointer if nothing has changed, because callers compare pointers
		n.versions = l.versions
	}
	close(n.checked)
	n.checked = nil
	if len(n.wake) > 0 {
		n.checked = make(chan struct{})
	}
}

// mayAnswer returns false if the broker at an address has failed its latest check. Only a gateway makes these checks.
func (b *Broker) mayAnswer(addr string) bool {
	for _, id := range b.Live() {
		n := b.Node(id)
		n.mu.Lock()
		isDown := n.addr == addr && n.down != nil
		n.mu.Unlock()
		if isDown {
			return false
		}
	}
	return true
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

// startingWith rotates a list of addresses so that it begins with first. If first is not in the list, it is put in front. Callers
// try the addresses in this order, so that each broker gets its turn even if others fail.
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
