package kafka

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/internal/stacks"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/legacy"
	"github.com/kcoord/kcoord/api/kafka/internal/regexes"
	"github.com/kcoord/kcoord/api/kafka/internal/workarounds"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/clients"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/net/accept"
	"github.com/kcoord/kcoord/internal/net/heldsocket"
	"github.com/kcoord/kcoord/internal/net/recvbuf"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/peer/relay"
	"github.com/kcoord/kcoord/metadataversion"
)

// Options configure a Server. Limits of zero stand for Kafka's defaults.
type Options struct {
	Node     Node     // the coordinator of a single kcoord; nil in a quorum
	Versions Versions // nil: no version is finalized
	// Features gives the ApiVersions and UpdateFeatures requests access to the cluster's features. If Features is nil, these
	// requests show and change only kcoord's own features, which the field Versions keeps.
	Features features.Guard
	// Quorum replaces Node. It is nil if kcoord runs alone.
	Quorum Quorum
	// Layout tells a sidecar about the other brokers of its cluster. It is nil unless kcoord is a sidecar.
	Layout relay.Layout
	// SettingsGuard is nil unless kcoord takes its broker's ports.
	SettingsGuard SettingsGuard
	// OffsetsPartitions is the number of partitions of __consumer_offsets.
	OffsetsPartitions int32
	// TransactionVersion is the highest transaction.version that clients see: 2, or 1 to turn KIP-890 off. 0 means 2.
	TransactionVersion int16
	// Embedded is true if the broker runs inside this process (see package embedded).
	Embedded bool
	// OnlyClassicGroups is true if the setting group.coordinator.rebalance.protocols does not include "consumer".
	OnlyClassicGroups bool

	Upstream *upstream.Broker
	// Instance identifies this process; see upstream.Instance.
	Instance string

	Limits // the limits at the start; Server.Limit changes them later
	// MaxSockets limits the sockets of clients and of their connections to brokers. 0: no limit.
	MaxSockets int
	// SpareConnections is how many connections of brokers a sidecar accepts beyond the total limits for clients. Each has two sockets.
	SpareConnections int
	// ReceiveBufferBytes is the recvbuf.Budget of the clients' connections to brokers. At a sidecar, the connections of other
	// brokers have a second budget of this size. 0: no limit.
	ReceiveBufferBytes int64

	Log     zerolog.Logger
	Metrics prometheus.Registerer // nil: no metrics

	fetchWait time.Duration // replaces maxFetchWait in tests
}

// Server accepts connections and speaks Kafka's protocol.
type Server struct {
	o             Options
	singleRole    Role       // unused in a quorum
	apis          []call.API // sorted by key
	table         map[kmsg.Key]*call.API
	shared        call.Server
	m             *metrics
	ctx           context.Context // ends when Shutdown stops waiting
	cancel        context.CancelFunc
	closedLog     logLimit      // limits the log lines about closed connections
	accepted      atomic.Uint64 // number of connections so far
	sockets       openSockets
	memory        memory
	brokersMemory memory
	stacks        stacks.Pool
	produce       *proxy.ProduceChecker
	limits        atomic.Pointer[Limits]
	sweeps        *time.Ticker // Limit sets its interval

	buffers, brokersBuffers *recvbuf.Budget // see Options.ReceiveBufferBytes

	workarounds *workarounds.Server
	isGateway   atomic.Bool // set by Serve

	followerWitnesses func() (*cluster.Client, error) // calls openWitnesses once, and returns its client for all brokers; that client works without a coordinator.Node
	closeWitnesses    func()                          // closes the client that followerWitnesses returns; nil until openWitnesses has opened that client

	oldClients    clients.Registry
	oldClientsLog logLimit // limits the log lines about old clients
	translator    *legacy.Translator
	refusedLog    logLimit // limits the log lines about records that cannot be converted

	mu          sync.Mutex
	listeners   map[net.Listener]struct{}
	conns       map[*directConn]struct{}
	relayed     map[*relayedConn]struct{} // they do not count against the limits, which the followers have applied
	limited     int                       // the number of connections that count against the limits
	perIP       map[string]int
	perListener map[*Listener]int
	spare       []*directConn // the connections beyond the limits, oldest first; see takeSpare
	draining    bool
	running     sync.WaitGroup // connections, listeners of brokers, and sweep
	stop        chan struct{}  // closed when the server begins to drain
}

// ErrClosed is what Serve returns after Shutdown.
var ErrClosed = errors.New("kafka: the server is shut down")

// New returns a server without a listener. Call Serve to add one.
func New(o Options) *Server {
	if o.TransactionVersion == 0 {
		o.TransactionVersion = 2
	}
	apis := served()
	if o.Embedded {
		apis = withoutBrokerGroups(apis)
	}
	s := &Server{
		o: o, apis: apis, table: make(map[kmsg.Key]*call.API, len(apis)), m: newMetrics(o.Metrics, apis), stop: make(chan struct{}),
		listeners: map[net.Listener]struct{}{}, conns: map[*directConn]struct{}{}, relayed: map[*relayedConn]struct{}{},
		perIP: map[string]int{}, perListener: map[*Listener]int{},
		shared:     call.Server{Topics: o.Upstream.Topics(), GroupSettings: o.Upstream.GroupSettings(), OffsetsPartitions: o.OffsetsPartitions, Log: o.Log},
		singleRole: Role{Node: o.Node}, memory: newMemory(), brokersMemory: newMemory(), translator: legacy.NewTranslator(),
		produce: &proxy.ProduceChecker{
			Transactions: o.Node, Topics: o.Upstream.Topics(), OffsetsPartitions: o.OffsetsPartitions, Embedded: o.Embedded,
			ErrorCode: call.Code, ProduceCode: func(version, code int16) int16 { return call.TxnCodeFor(kmsg.Produce, version, code) },
		},
	}
	for i := range apis {
		s.table[apis[i].Key] = &apis[i]
	}
	if !s.meansCluster() {
		s.table[kmsg.UpdateFeatures].Handle = call.Decoded(s.updateOwnFeatures)
	}
	s.workarounds = workarounds.NewServer(s.m.workedAround)
	s.produce.Order = s.newOrderGuard()
	bufferBytes := cmp.Or(o.ReceiveBufferBytes, math.MaxInt64)
	s.buffers, s.brokersBuffers = recvbuf.NewBudget(bufferBytes), recvbuf.NewBudget(bufferBytes)
	s.sockets.max = int64(o.MaxSockets)
	s.followerWitnesses = sync.OnceValues(s.openWitnesses)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.shared.Regexes, s.shared.HasConsumerGroups = regexes.New(s.ctx, o.Upstream.Topics(), o.Log), s.hasConsumerGroups
	s.shared.OnlyClassicGroups = o.OnlyClassicGroups
	s.sweeps = time.NewTicker(time.Hour)
	s.Limit(o.Limits)
	s.running.Add(1)
	go s.sweep()
	return s
}

func (s *Server) hasConsumerGroups() bool {
	return !s.o.OnlyClassicGroups && (s.o.Versions == nil || s.o.Versions.Finalized().Levels[metadataversion.GroupVersion] > 0)
}

// serveBroker serves a broker's port until the server is shut down.
func (s *Server) serveBroker(listener *Listener, socket *proxy.Port) {
	p := &port{listener: listener, node: socket.Node, l: socket.Listener}
	if q := s.o.Quorum; q != nil {
		p.gate = q.Gate(listener.Name, p.node)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		p.l.Close()
		return
	}
	s.running.Go(func() {
		if err := s.serve(p); !errors.Is(err, ErrClosed) {
			s.o.Log.Error().Err(err).Int32("node", p.node).Msg("a broker's port failed: restart kcoord to open it again")
		}
	})
}

// Serve accepts the connections of a listener until its socket l fails or the server is shut down.
func (s *Server) Serve(l net.Listener, listener *Listener) error {
	if listener.Gateway != nil {
		s.isGateway.Store(true)
		listener.Gateway.Serve(func(p *proxy.Port) { s.serveBroker(listener, p) })
	}
	return s.serve(&port{listener: listener, node: -1, l: l})
}

// acceptBatch is how many connections a port accepts before it lets other goroutines run. This keeps a burst of clients waiting
// in the kernel's backlog. If their goroutines waited in Go's run queue instead, they would delay the quorum's heartbeats.
const acceptBatch = 16

func (s *Server) serve(p *port) error {
	l := accept.Retrying(p.l, s.o.Log)
	s.mu.Lock()
	if s.draining {
		s.mu.Unlock()
		l.Close()
		return ErrClosed
	}
	s.listeners[l] = struct{}{}
	if socket, ok := p.l.(*heldsocket.Refusable); ok && s.mayRefuse(p) {
		s.running.Go(func() { s.followBroker(p, socket) })
	}
	s.mu.Unlock()
	for count := 1; ; count++ {
		if count%acceptBatch == 0 {
			runtime.Gosched()
		}
		nc, err := l.Accept()
		if err == nil {
			if panics.Catch(func() { s.start(newDirectConn(s, nc, p)) }) != nil {
				nc.Close()
			}
			continue
		}
		if s.isDraining() {
			return ErrClosed
		}
		return err
	}
}

// start begins to serve a connection, or closes it if there are too many connections.
func (s *Server) start(c *directConn) {
	c.number = s.accepted.Add(1)
	if err := s.admit(c); err != nil {
		c.nc.Close()
		s.m.refused()
		s.logClose(&c.conn, err)
		return
	}
	c.askForNumber()
	go c.runReader()
}

// admit counts a connection, or returns an error if there are too many connections.
func (s *Server) admit(c *directConn) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		return errLimit
	}
	if s.perIP[c.host] >= s.limits.Load().ofAddress(c.remote) { // as in Kafka, this limit applies to brokers too
		return errLimit
	}
	if err := s.takeSocket(c); err != nil && !s.takeSpare(c) {
		return err
	}
	s.perIP[c.host]++
	s.conns[c] = struct{}{}
	s.running.Add(1)
	return nil
}

// takeSocket counts a connection against the limits. REQUIRES mu.
func (s *Server) takeSocket(c *directConn) error {
	limits := s.limits.Load()
	if s.limited >= limits.MaxConnections {
		return errLimit
	}
	if n, ok := limits.MaxConnectionsOfListener[c.port.listener.Name]; ok && s.perListener[c.port.listener] >= n {
		return errLimit
	}
	if !s.sockets.take() {
		return errSockets
	}
	s.m.connected()
	s.limited++
	s.perListener[c.port.listener]++
	return nil
}

// giveSockets undoes takeSocket. If the connection also has a socket to the broker, giveSockets stops counting that one too.
// REQUIRES mu.
func (s *Server) giveSockets(c *directConn) {
	s.m.open.Dec()
	s.limited--
	if s.perListener[c.port.listener]--; s.perListener[c.port.listener] <= 0 {
		delete(s.perListener, c.port.listener)
	}
	s.sockets.give()
	if c.broker != nil {
		s.sockets.give()
	}
}

// removeDirect is called after a connection was closed.
func (s *Server) removeDirect(c *directConn, err error) {
	defer s.running.Done()
	s.mu.Lock()
	delete(s.conns, c)
	if c.isSpare {
		s.m.open.Dec()
		s.spare = slices.DeleteFunc(s.spare, func(other *directConn) bool { return other == c })
	} else {
		s.giveSockets(c)
	}
	if s.perIP[c.host]--; s.perIP[c.host] <= 0 {
		delete(s.perIP, c.host)
	}
	s.mu.Unlock()
	s.m.disconnected(err)
	s.logClose(&c.conn, err)
}

// sweep runs until the server stops, and periodically closes idle connections. It also disconnects librdkafka clients that may be
// hanging after a change of the cluster (see wakeClients).
func (s *Server) sweep() {
	defer s.running.Done()
	defer s.sweeps.Stop()
	looks := time.Tick(wakeInterval)
	for {
		select {
		case <-s.stop:
			return
		case now := <-looks:
			s.wakeClients(now)
		case now := <-s.sweeps.C:
			limits := s.limits.Load()
			for _, c := range s.connections() {
				if c.isIdle(now, limits.MaxIdle) {
					c.close(errIdle)
				}
			}
		}
	}
}

// errNotAdmitted is the reason for closing the connections of a listener that may be more open than its broker's.
var errNotAdmitted = errors.New("the broker's settings may refuse this client")

// Disconnect closes the connections that a listener has accepted.
func (s *Server) Disconnect(l *Listener) {
	for _, c := range s.connections() {
		if c.port.listener == l {
			c.close(errNotAdmitted)
		}
	}
}

// connections returns the connections of this node's own clients.
func (s *Server) connections() []*directConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.AppendSeq(make([]*directConn, 0, len(s.conns)), maps.Keys(s.conns))
}

// allConns returns the connections of both kinds.
func (s *Server) allConns() (all []*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		all = append(all, &c.conn)
	}
	for c := range s.relayed {
		all = append(all, &c.conn)
	}
	return all
}

func (s *Server) isDraining() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.draining
}

// Shutdown closes each connection once its requests in flight have been answered, or when ctx ends. Parked requests get
// NOT_COORDINATOR at once. Shut the server down before the coordinator, so that commits in flight become durable and are
// answered.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	if !s.draining {
		s.draining = true
		close(s.stop)
	}
	for l := range s.listeners {
		l.Close()
	}
	s.mu.Unlock()
	s.drainInOrder(ctx.Done())
	stopped := make(chan struct{})
	go func() {
		s.running.Wait()
		close(stopped)
	}()
	var err error
	select {
	case <-stopped:
	case <-ctx.Done():
		err = ctx.Err()
		s.cancel()
		for _, c := range s.allConns() {
			c.close(errDrained)
		}
		<-stopped
	}
	s.cancel()
	s.stacks.Close()
	s.shared.Regexes.Wait()
	if s.closeWitnesses != nil {
		s.closeWitnesses()
	}
	return err
}
