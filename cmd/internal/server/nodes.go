package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/cmd/internal/server/oldtxns"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/metadataversion"
)

// nodes passes calls to the coordinator. A single kcoord has one coordinator.Node. A node of a quorum has one for each
// term in which it leads.
type nodes struct {
	// latest is the coordinator of the latest term in which this process was the leader. It need not be cleared after that term,
	// because a closed coordinator refuses requests. It is nil until the process first leads, and the admin API does not use it
	// before then.
	latest atomic.Pointer[coordinator.Node]
	open   atomic.Pointer[coordinator.Node] // nil unless this process coordinates
	marker atomic.Pointer[backup.Marker]    // writes the record that marks a backup to the latest coordinator's log
}

// openNode opens a coordinator. The caller sets the options that concern storage.
func (s *server) openNode(o coordinator.Options) (node *coordinator.Node, closeNode func(), err error) {
	if o.CoordinatorEpoch, err = o.RaiseEpochAbove(0); err != nil {
		return nil, nil, err
	}
	c := s.currentConfig()
	o.Shards, o.TxnShards, o.Group, o.Txn = s.config.Shards, s.config.TxnShards, c.Group, c.Txn
	o.Downgrades, o.Log, o.Watch, o.WatchOnly = s.downgradesFolder(), s.log, c.WatchesBroker, c.WatchesOnly
	if !c.WatchesOnly {
		o.ProducerIDs, o.Brokers = s.producerIDs, s.markers
	}
	o.Topics, o.Catalog = s.upstream.Topics(), s.upstream.Topics().Catalog
	o.IdleMemory, o.History, o.Space = s.idleMemory, s.historyConfig(c), s.space
	if !s.isEmbedded {
		o.Cluster, o.BrokerGroups, o.BrokerTxns = s.connectToCluster, c.BrokerGroups, c.BrokerTxns
		o.BeginsAtBroker = c.TakesPort && !c.WatchesOnly // clients can still reach the coordinators of the brokers that have not moved
	}
	if s.isSidecar() {
		o.CheckVerification, o.CheckOffsetsReplicas = s.layout.CheckVerification, s.layout.CheckOffsetsReplicas
	}
	if s.config.Data != "" {
		o.WasWatchOnly = datafolder.WasWatchOnly(s.config.Data)
		o.RestoredUntil = datafolder.RestoredUntil(s.config.Data)
		o.RestoredIsLatest = datafolder.RestoredIsLatest(s.config.Data)
	}
	if node, err = coordinator.Open(o); err != nil {
		return nil, nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	node.ConfigureMirror(mirrorConfig(s.current.Mirror)) // do this first: after a restore, the open node is already comparing its groups with their copies at the broker
	node.Configure(s.current.Group)                      // the settings may have changed meanwhile
	node.LimitTxns(s.current.Txn.MaxTimeout, s.current.Txn.Expiration)
	node.ConfigureHistory(s.historyConfig(s.current))
	node.LeaveToBroker(s.current.BrokerGroups, s.current.BrokerTxns)
	node.LeaveAllToBroker(s.obstacle)
	s.nodes.marker.Store(backup.NewMarker(o.Backend))
	s.nodes.latest.Store(node)
	s.nodes.open.Store(node)
	stopGuard := s.startGuard(node)
	return node, func() {
		s.nodes.open.Store(nil)
		stopGuard()
		node.Close()
	}, nil
}

// connectToCluster returns a sender for the coordinator's requests to the brokers. Normally the sender can also read
// transactional ids from the transaction log of an old broker. kcoord watch does not need that, because it takes over no
// transactional ids.
func (s *server) connectToCluster() (_ cluster.Sender, disconnect func()) {
	sender, disconnect := s.upstream.Sender()
	if s.config.WatchesOnly {
		return sender, disconnect
	}
	return oldtxns.Wrap(sender), disconnect
}

// devSampleInterval is short, so that the page of kcoord dev soon has something to draw.
const devSampleInterval = 2 * time.Second

func (s *server) historyConfig(c config.Config) coordinator.HistoryConfig {
	if c.History.SampleInterval == 0 && s.isEmbedded {
		c.History.SampleInterval = devSampleInterval
	}
	return coordinator.HistoryConfig(c.History)
}

func (n *nodes) historyStats() coordinator.HistoryStats {
	if node := n.open.Load(); node != nil {
		return node.HistoryStats()
	}
	return coordinator.HistoryStats{}
}

func (n *nodes) stats() coordinator.Stats {
	if node := n.open.Load(); node != nil {
		return node.Stats()
	}
	return coordinator.Stats{}
}

func (n *nodes) txnStats() coordinator.TxnStats {
	if node := n.open.Load(); node != nil {
		return node.TxnStats()
	}
	return coordinator.TxnStats{}
}

// drainWrites calls DrainWrites on the open coordinator. It does nothing on a follower, because the leader also tracks the
// transactional writes that pass through followers.
func (n *nodes) drainWrites(ctx context.Context) (resume func()) {
	if node := n.open.Load(); node != nil {
		return node.DrainWrites(ctx)
	}
	return func() {}
}

// opened returns how many shards of groups were opened. A follower has no shards.
func (n *nodes) opened() (opened, all int) {
	if node := n.open.Load(); node != nil {
		return node.Opened()
	}
	return 0, 0
}

// The other methods implement admin.Coordinator and admin.Versions.

func (n *nodes) Group(req group.Request, reply func(group.Response, error)) {
	n.latest.Load().Group(req, reply)
}

func (n *nodes) EachGroup(req group.Request, reply func([]group.Response, error)) {
	n.latest.Load().EachGroup(req, reply)
}

func (n *nodes) Watch(id string) (<-chan struct{}, func()) { return n.latest.Load().Watch(id) }

func (n *nodes) Txn(req txn.Request, reply func(txn.Response, error)) {
	n.latest.Load().Txn(req, reply)
}

func (n *nodes) EachTxn(req txn.Request, reply func([]txn.Response, error)) {
	n.latest.Load().EachTxn(req, reply)
}

func (n *nodes) CommitInTxn(r coordinator.TxnCommit, reply func(group.TxnCommitted, error)) {
	n.latest.Load().CommitInTxn(r, reply)
}

func (n *nodes) Finalized() upgrade.Finalized { return n.latest.Load().Versions.Finalized() }

func (n *nodes) RewriteStatus() upgrade.RewriteStatus {
	return n.latest.Load().Versions.RewriteStatus()
}

func (n *nodes) Change(ctx context.Context, c upgrade.Change) (*upgrade.Result, error) {
	return n.latest.Load().Versions.Change(ctx, c)
}

func (n *nodes) PlanDowngrade(ctx context.Context, to metadataversion.Target, progress func(upgrade.Progress)) (*metadataversion.Plan, error) {
	return n.latest.Load().Versions.PlanDowngrade(ctx, to, progress)
}
