package server

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/controller"
	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config/quorumsetup"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/quorum"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// quorumNode is the part of a server that exists only in a quorum.
type quorumNode struct {
	s          *server
	membership *datafolder.Membership
	port       *controller.Port
	store      *raftlog.Store
	writes     pebblelog.WriteTimer // times the writes of store
	replica    *quorum.Replica
	opened     chan struct{}            // closed when replica is set
	addresses  map[string]proxy.Address // where clients reach this node, by listener
	roles      *roles

	finalized      atomic.Pointer[upgrade.Finalized] // read from this node's log
	leaderInfo     atomic.Pointer[parsedInfo]
	standbys       atomic.Pointer[[]kafka.Peer]
	reportedSilent []int32 // the silent voters according to the last leader that this node followed; only watch uses this field

	agreesOnAddresses, isLeaving atomic.Bool   // only for gateways
	workingPorts                 *workingPorts // only for gateways
	gates                        sync.Map      // only for gateways: brokerPort → *reroute.Gate
	wakeWatch                    chan struct{} // wakes the method watch when this gateway begins to shut down, or when a reroute.Gate changes
}

// openQuorumStorage opens the quorum port and the replicated log.
func (s *server) openQuorumStorage(m *datafolder.Membership) (err error) {
	if err := datafolder.CheckSecondQuorum(s.config.Data, m); err != nil {
		return err
	}
	q := &quorumNode{s: s, membership: m, roles: newRoles(), opened: make(chan struct{}), wakeWatch: make(chan struct{}, 1)}
	o, err := quorumsetup.PortOptions(s.config, s.openStores, s.log)
	if err != nil {
		return err
	}
	if q.port, err = controller.Listen(o); err != nil {
		return usererror.Mark(err)
	}
	s.onClose(func(context.Context) error { return q.port.Close() })
	logOptions := s.logOptions()
	logOptions.Writes = &q.writes
	logOptions.DeferredBytes = min(logOptions.DeferredBytes, maxReplicaDeferredBytes)
	q.store, err = raftlog.Open(s.path(datafolder.LogFolder), coordinator.Index, raftlog.Options{
		Log: logOptions, Checkpoints: s.downgradesFolder(), Logger: s.log,
	})
	if err != nil {
		return datafolder.OpenLogError(err)
	}
	s.onClose(func(context.Context) error { return q.store.Close() })
	s.quorum, s.logStats, s.instance = q, q.store.Stats, upstream.QuorumPrefix+m.ClusterID
	return q.readFinalized()
}

// join starts the replica.
func (q *quorumNode) join() error {
	s := q.s
	o, err := quorumsetup.ReplicaOptions(s.config, q.membership, q.port)
	if err != nil {
		return err
	}
	q.addresses = map[string]proxy.Address{}
	for _, l := range s.clientListeners {
		if q.addresses[l.Name], err = clientAddress(l.address(), o.Self.Endpoints[0].Host); err != nil {
			return err
		}
	}
	o.Self.Info = q.sharedInfo().encode()
	o.SettingsOf = settingsOf
	o.Inherited = func() map[string]string {
		c, _ := s.configAndBrokers()
		return quorumsetup.Inherited(c)
	}
	o.ServeService = func(service byte, c net.Conn) error { return q.port.Deliver(controller.Service(service), c) }
	o.Self.Versions = quorum.Range{Min: int16(metadataversion.Lowest), Max: int16(metadataversion.Latest)}
	o.Log, o.Space, o.Lead, o.Fatal, o.Logger = q.store, s.space, q.lead, q.fail, s.log
	o.Drain = q.drain
	o.Finalized = func() int16 { return int16(q.Finalized().Version) }
	if q.replica, err = quorum.Open(o); err != nil {
		return err
	}
	q.workingPorts = &workingPorts{probe: q.probe, electionWait: q.electionWait()}
	close(q.opened)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { q.followLeaders(ctx) })
	running.Go(func() { q.watch(ctx) })
	if s.isGateway() {
		running.Go(func() { q.workingPorts.watch(ctx, q.gatewaysToProbe) })
	}
	s.onClose(func(context.Context) error {
		cancel()
		running.Wait()
		return q.replica.Close()
	})
	s.metrics.MustRegister(&quorumMetrics{q.replica.Status, q.describe})
	return nil
}

// fail ends the process because the replica has stopped.
func (q *quorumNode) fail(err error) {
	if second, ok := errors.AsType[*quorum.SecondQuorumError](err); ok {
		err = datafolder.MarkSecondQuorum(q.s.config.Data, q.membership, second)
	} else if errors.Is(err, quorum.ErrLedOnOldCopy) {
		err = datafolder.MarkSecondQuorum(q.s.config.Data, q.membership, quorum.ErrLedOnOldCopy)
	}
	q.s.fail(err)
}

// serve serves the quorum port, and registers the handover of the leadership as a step of the shutdown. Call it last in the
// startup, because the shutdown runs in reverse order. The handover must come first there, so that clients find the next leader
// while this node drains.
func (q *quorumNode) serve(a *admin.Server) {
	calls, forwarded := q.port.Listener(controller.Calls), q.port.Listener(controller.Admin)
	go q.serveFollowers(calls)
	q.s.serve("forwarded admin", func() error { return a.ServeFollowers(forwarded) })
	q.s.serve("quorum", func() error { return q.port.Serve(q.membership.ClusterID, q.replica, q.toolBrokers()) })
	q.s.onClose(func(ctx context.Context) error { q.handOver(ctx); return nil })
}

// toolBrokers returns the dial functions with which the quorum port has the brokers authenticate Kafka's command-line tools. A
// tool logs in as it would on the first client listener with SASL, or on the first one with mutual TLS.
func (q *quorumNode) toolBrokers() (b controller.Brokers) {
	b.HostACLs = q.s.upstream.HostACLs
	for _, l := range slices.Backward(q.s.clientListeners) {
		switch {
		case !l.Authorize:
		case l.SASL:
			b.SASL = l.Dial
		case l.issuer != nil && l.config.SSL.ChecksClients():
			b.Certificate = l.Dial
		}
	}
	return b
}

// linger is how long a stopping node keeps serving after it has passed its leadership, or a gateway its brokers, to other nodes.
// Consumers learn of the new leader from their next heartbeat, which most libraries send every three seconds.
const linger = 4 * time.Second

// handOver passes the leadership to another voter, and gives the clients time to find that voter.
func (q *quorumNode) handOver(ctx context.Context) {
	// If only some brokers have a sidecar, a new leader of the quorum does not affect clients. They connect to the brokers that
	// lead the internal topics' partitions, whichever node leads the quorum.
	mustClientsMove := q.s.isGateway() || (q.replica.Status().Role == quorum.Leader && !q.s.layout.HasDataBrokers())
	if q.s.isGateway() {
		q.announceLeaving(ctx)
	}
	if err := q.replica.Retire(ctx); err != nil {
		q.s.log.Warn().Err(err).Msg("could not hand over the leadership: the other voters must elect a leader")
		return
	}
	if mustClientsMove && len(q.s.kafka.Clients()) > 0 && q.replica.Status().Role != quorum.Leader {
		_ = wait.Sleep(ctx, min(linger, q.s.currentConfig().ShutdownTimeout/2))
	}
}

// readFinalized reads the finalized version from this node's log. A new quorum gets the latest version.
func (q *quorumNode) readFinalized() error {
	f, exists, err := upgrade.ReadFinalized(q.store.Latest)
	if err != nil {
		return err
	}
	if !exists {
		f = upgrade.Finalized{Version: metadataversion.Latest, Levels: metadataversion.Defaults(metadataversion.Latest)}
	}
	q.finalized.Store(&f)
	return nil
}

// Finalized implements kafka.Versions.
func (q *quorumNode) Finalized() upgrade.Finalized {
	f := *q.finalized.Load()
	if node := q.s.nodes.latest.Load(); node != nil {
		if own := node.Versions.Finalized(); own.Epoch > f.Epoch {
			return own
		}
	}
	return f
}

// Change implements kafka.Versions. It is called only on a node that is the leader, or was the leader earlier.
func (q *quorumNode) Change(ctx context.Context, c upgrade.Change) (*upgrade.Result, error) {
	return q.s.nodes.Change(ctx, c)
}

// checkVersion returns an error if a member of the quorum runs a release that does not know this metadata.version.
func (q *quorumNode) checkVersion(to metadataversion.Target) error {
	<-q.opened
	return q.replica.CheckVersion(int16(to.Version))
}
