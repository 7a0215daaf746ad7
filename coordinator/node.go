package coordinator

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/moves"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/owners"
	"github.com/kcoord/kcoord/coordinator/internal/calendar"
	"github.com/kcoord/kcoord/coordinator/internal/extras/historystore"
	"github.com/kcoord/kcoord/coordinator/internal/extras/watcher"
	"github.com/kcoord/kcoord/coordinator/internal/laterecords"
	"github.com/kcoord/kcoord/coordinator/internal/recovery/compare"
	"github.com/kcoord/kcoord/coordinator/internal/recovery/drain"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/internal/topicids"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	txnstate "github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

// Options are the settings of a Node and the parts that it uses.
type Options struct {
	Backend storage.Backend
	Shards  int // offsets.topic.num.partitions; it must not change after the data folder was created
	Group   group.Config
	Log     zerolog.Logger
	// Topics lets the node find topics that were deleted and created again before the node started. It may be nil.
	Topics Topics
	// Catalog returns the topics that consumer groups assign, or nil while they are not known. It must not block.
	Catalog func() *group.Catalog

	// Checkpoint copies the backend into a folder. Downgrades is the folder for the checkpoints and reports of downgrades.
	// Package upgrade gets them as Options.Checkpoint and Options.Folder.
	Checkpoint func(dir string) (bytes int64, err error)
	Downgrades string
	// CheckVersion returns an error if a node of the quorum does not know a target version. Package upgrade uses it.
	CheckVersion func(metadataversion.Target) error

	TxnShards int // transaction.state.log.num.partitions; fixed once the data folder exists; 0 stands for 50
	Txn       txn.Config
	// ProducerIDs and Brokers give access to the cluster. Without ProducerIDs no transaction can begin. Without Brokers
	// markers are written only to groups.
	ProducerIDs ProducerIDs
	Brokers     marker.Brokers
	// CoordinatorEpoch is sent with markers. It must be higher than at any earlier start.
	CoordinatorEpoch int32
	// RaiseEpochAbove returns a coordinator epoch that is higher than all earlier ones, and higher than its argument. It must
	// fail if the node is no longer the leader of its quorum. The node uses it to correct a CoordinatorEpoch that is too low
	// after a restore. If it is nil, the epoch is only incremented in memory.
	RaiseEpochAbove func(seen int32) (int32, error)
	// PreviousEpoch is the latest coordinator epoch that was stored before this start, or 0 if it is unknown. If the brokers have
	// a marker with a later coordinator epoch, the data must have been restored from an older copy.
	PreviousEpoch int32
	// RestoredUntil is the time up to which a restored log is complete; zero: unknown.
	RestoredUntil time.Time
	// RestoredIsLatest means that the restored log comes from a stopped quorum, and not from a backup. The offsets that kcoord is
	// known to have copied to the broker are then older than those in the log, whatever their timestamps say.
	RestoredIsLatest bool
	// Failover is true if the node becomes the leader of a running quorum. In that case, its log lacks no records.
	Failover bool
	// SessionsFrom delays the session timeouts of members that are loaded from the log: they do not begin to run before this
	// time.
	SessionsFrom time.Time

	// Cluster opens connections to the brokers' own coordinators. If it is set, groups and transactional ids that exist only at
	// the brokers stay there. If it is nil, the node owns all groups and transactional ids. The node calls disconnect when it
	// closes.
	Cluster func() (s cluster.Sender, disconnect func())
	// BrokerGroups and BrokerTxns match the new groups and transactional ids that the broker shall coordinate. They may be nil.
	BrokerGroups, BrokerTxns *regexp.Regexp
	// BeginsAtBroker makes a new log leave all new groups and transactional ids to the broker, until MoveNewNames changes that.
	BeginsAtBroker bool
	// WasWatchOnly means that the log may come from a node with WatchOnly. For BeginsAtBroker, such a log counts as new while it
	// has no group or transactional id.
	WasWatchOnly bool
	// CheckVerification reports whether the brokers ask kcoord to verify transactional writes. It returns an error if the
	// cluster's set-up requires that, but the brokers cannot do it. It may be nil.
	CheckVerification func() (isKcoords bool, err error)
	// CheckOffsetsReplicas fails if the brokers could direct a group's clients to a coordinator that bypasses kcoord. While it
	// fails, kcoord takes no group from the broker. It may be nil.
	CheckOffsetsReplicas func() error
	// Watch makes the node also record the history and the lag of the groups that the broker coordinates. It needs Cluster.
	Watch bool
	// WatchOnly implies Watch. It leaves all groups and transactional ids to the broker, and copies no offsets there. Open then
	// refuses a log that has groups or transactional ids.
	WatchOnly bool

	// Space is the disk of the Backend. While it is full, commits get ErrLoading. It may be nil.
	Space *diskspace.Disk

	// History contains the settings of the history. History.Enabled overrides Group.History and Txn.History.
	History HistoryConfig

	// IdleMemory limits the memory of idle groups and transactional ids, in bytes. A group is idle if it has no members, and an
	// id if it has no open transaction. Other groups and ids always stay in memory. 0 stands for 32 MiB.
	IdleMemory int64
}

// shardIDs returns the shards of groups and transactional ids.
func (o *Options) shardIDs() (ids []storage.ShardID) {
	for id := range storage.ShardID(o.Shards) {
		ids = append(ids, id)
	}
	for id := range storage.ShardID(o.TxnShards) {
		ids = append(ids, TxnShards+id)
	}
	return ids
}

// defaultTxnShards is Kafka's default for transaction.state.log.num.partitions.
const defaultTxnShards = 50

// Node is the coordinator of all groups and transactional ids.
type Node struct {
	o                Options
	openedAt         time.Time
	unreadableGroups unreadableLog
	unreadableTxns   unreadableLog
	clock            *clock
	calendar         *calendar.Calendar

	// These slices have one element for each shard of groups. A shard's lock guards its elements of groupTallies and groupCodecs.
	groups       shards.Groups
	groupTallies []groupTally
	groupCodecs  []*state.Codec
	watched      []listeners
	groupConfig  atomic.Pointer[group.Config]

	topics *topicids.Checker

	// These slices have one element for each transaction shard.
	txns       shards.Txns
	txnTallies []txnTally
	txnCodecs  []*txnstate.Codec
	txnConfig  atomic.Pointer[txn.Config] // Options.Txn with the limits of LimitTxns

	producerIDs *idPool
	markers     *marker.Sender
	commits     inFlightCommits
	workers     workers
	retries     retryQueue
	drainer     *drain.Drainer
	looker      *laterecords.Looker
	txnOwners   txnOwners

	unservedGroups, unservedIDs unserved

	owners      *owners.Owners
	newNames    *owners.NewNames
	comparison  *compare.Comparison
	wasRestored bool              // true if a restore was found at this start or an earlier one
	Versions    *upgrade.Versions // the finalized metadata.version

	memory       *shard.Memory
	members      memberMemory
	checks       checks
	rebalances   rebalances
	memberChecks *memberChecks
	assignments  assignments
	mirror       *mirror.Mirror
	history      *historystore.Keeper
	watcher      *watcher.Watcher // may be nil
	groupMover   *moves.Groups
	opened       chan struct{}   // gets a signal after a shard was opened
	ctx          context.Context // ends in Close
	stop         context.CancelFunc
	done         sync.WaitGroup
}

// Open starts a node. Its shards open in the background. A request opens its shard immediately.
func Open(o Options) (*Node, error) {
	if o.Shards <= 0 {
		return nil, fmt.Errorf("coordinator: %d shards: offsets.topic.num.partitions must be at least 1", o.Shards)
	}
	if o.IdleMemory == 0 {
		o.IdleMemory = 32 << 20
	}
	if o.Catalog == nil {
		o.Catalog = func() *group.Catalog { return nil }
	}
	if o.TxnShards == 0 {
		o.TxnShards = defaultTxnShards
	}
	if o.WatchOnly {
		if err := checkNoNames(o); err != nil {
			return nil, err
		}
	}
	n := &Node{
		o: o, openedAt: time.Now(), clock: newClock(o.Shards + o.TxnShards), groups: make(shards.Groups, o.Shards), memory: shard.NewMemory(o.IdleMemory),
		opened: make(chan struct{}, 1), checks: checks{added: make(chan struct{}, 1)},
		rebalances: rebalances{queue: make(chan group.Rebalance, 1000)}, members: memberMemory{refusals: make(chan group.Refusal, 1)},
		memberChecks: newMemberChecks(o.Shards),
		assignments:  assignments{byGroup: map[string]group.Assign{}, added: make(chan struct{}, 1)},
	}
	n.ctx, n.stop = context.WithCancel(context.Background())
	n.watched, n.groupTallies, n.groupCodecs = make([]listeners, o.Shards), make([]groupTally, o.Shards), make([]*state.Codec, o.Shards)
	n.groupConfig.Store(&o.Group)
	n.txnConfig.Store(&o.Txn)
	n.unreadableGroups.log, n.unreadableGroups.entity = o.Log, "group"
	n.unreadableTxns.log, n.unreadableTxns.entity = o.Log, "transactional id"
	if err := n.openNewNames(); err != nil {
		return nil, fmt.Errorf("coordinator: the owner of new names: %w", err)
	}
	versions, err := upgrade.Open(upgrade.Options{
		Backend: o.Backend, Log: o.Log, Checkpoint: room.Checkpoints(o.Space, o.Checkpoint), Folder: o.Downgrades, CheckVersion: o.CheckVersion,
		CheckRoom: func() error { return room.CheckReserve(o.Space) },
	})
	if err != nil {
		return nil, fmt.Errorf("coordinator: %w", err)
	}
	n.Versions = versions
	n.calendar, err = calendar.Open(calendar.Options{Backend: o.Backend, Shards: o.shardIDs(), Space: o.Space, Log: o.Log})
	if err != nil {
		versions.Close()
		return nil, fmt.Errorf("coordinator: reading the stored date: %w", err)
	}
	n.topics = topicids.New(topicids.Options{Catalog: o.Catalog, Topics: o.Topics, Backend: o.Backend, Shards: n.groups, Versions: versions, Space: o.Space, Log: o.Log})
	n.openOwners()
	runMirror := n.openMirror()
	for i := range n.groups {
		n.groups[i] = n.newGroupShard(i)
	}
	n.producerIDs = newIDPool(o.ProducerIDs, n.unusedIDs, o.Log)
	n.markers = marker.New(marker.Options{
		Brokers: o.Brokers, Group: n.writeGroupMarker, Groups: o.Shards, Report: n.reportMarkers, Log: o.Log,
		CoordinatorEpoch: o.CoordinatorEpoch, RaiseEpochAbove: o.RaiseEpochAbove,
		MissingOutputs: func(a txn.Attempt) []string { return n.comparison.MissingOutputs(a) },
	})
	n.looker = n.newLooker()
	n.txns, n.txnTallies, n.txnCodecs = make(shards.Txns, o.TxnShards), make([]txnTally, o.TxnShards), make([]*txnstate.Codec, o.TxnShards)
	n.drainer = drain.Open(n.ctx, drain.Options{Backend: o.Backend, Shards: n.txns, Epoch: n.markers.Epoch, Space: o.Space, Log: o.Log})
	for i := range n.txns {
		n.txns[i] = n.newTxnShard(i)
	}
	n.history = historystore.New(o.History, n.groups, n.txns, n.calendar, o.Space, o.Log)
	n.comparison = compare.New(compare.Options{
		Shards: n.txns, Versions: versions, Brokers: o.Brokers, Log: o.Log, Config: n.txnConfig.Load, Until: n.calendar.Until,
		Markers: n.markers, PreviousEpoch: o.PreviousEpoch, Failover: o.Failover,
	})
	if err := n.comparison.Open(n.ctx, o.Backend); err != nil {
		n.Close()
		return nil, fmt.Errorf("coordinator: reading the markers of missing partitions: %w", err)
	}
	if err := n.handleRestore(); err != nil {
		n.Close()
		return nil, fmt.Errorf("coordinator: handling a restored log: %w", err)
	}
	n.wasRestored = len(versions.Restored()) > 0
	n.done.Go(func() { n.comparison.Run(n.ctx) })
	if err := n.topics.Open(); err != nil {
		n.Close()
		return nil, fmt.Errorf("coordinator: reading the stored topic ids: %w", err)
	}
	n.done.Go(func() { n.topics.Run(n.ctx) })
	n.done.Go(func() { n.calendar.Run(n.ctx) })
	n.done.Go(func() { n.topics.RunExpiry(n.ctx) })
	n.done.Go(n.keepOpen)
	n.done.Go(n.runChecks)
	n.done.Go(n.logRebalances)
	n.done.Go(n.logRefusals)
	n.done.Go(n.runMemberChecks)
	n.done.Go(n.evictIdle)
	for range assignmentWorkers() {
		n.done.Go(n.runAssignments)
	}
	n.done.Go(func() { n.clock.run(n.ctx.Done(), n.fire) })
	n.Versions.Start(n.upgradable())
	n.startWatcher()
	n.groupMover = n.newGroupMover()
	n.owners.Start(n.withRestores(owners.Moves{Groups: n.groupMover, Txns: n.startTxnMover()}))
	n.done.Go(n.loadDoubts)
	n.done.Go(runMirror)
	n.done.Go(func() { n.history.Run(n.ctx) })
	n.done.Go(func() { n.history.FollowTopics(n.ctx, o.Catalog) })
	n.RenewProducerIDs()
	return n, nil
}

// LimitTxns changes transaction.max.timeout.ms and transactional.id.expiration.ms. It is not safe for concurrent use.
func (n *Node) LimitTxns(maxTimeout, expiration time.Duration) {
	c := n.o.Txn
	c.MaxTimeout, c.Expiration = maxTimeout, expiration
	n.txnConfig.Store(&c)
	n.txns.AdjustAll(func(_ int, m shards.TxnMachine) {
		if open, is := m.(*txn.Machine); is {
			open.SetLimits(maxTimeout, expiration)
		}
	})
}

// fire fires the due timers of shard i. It waits while a lack of disk space blocks writes, because most timers write: see package
// room. Once writes work again, it waits a few more seconds, so that sessions do not expire. kcoord has refused the requests that
// would have renewed them, and clients need time to retry.
func (n *Node) fire(i int) {
	const grace = 6 * time.Second // longer than the libraries' default back-offs
	for n.o.Space.WasBlocked(grace) {
		if wait.Sleep(n.ctx, 100*time.Millisecond) != nil {
			return
		}
	}
	if i < len(n.groups) {
		n.groups[i].Fire()
	} else {
		n.txns[i-len(n.groups)].Fire()
	}
}

// Close stops the timers and ends all pending requests with ErrNotCoordinator. The caller closes the backend
// afterwards.
func (n *Node) Close() {
	n.watcher.Close()
	n.Versions.Close()
	n.owners.Close()
	n.stop()
	n.markers.Close()
	n.retries.close()
	for _, s := range n.txns {
		s.Close()
	}
	for _, s := range n.groups {
		s.Close()
	}
	n.producerIDs.close() // must come after the shards are closed: the pool may wait for a reply from one of them
	n.owners.Wait()
	n.drainer.Wait()
	n.looker.Wait()
	n.workers.close()
	n.done.Wait()
	n.releaseMachines()
}

// releaseMachines frees the memory of all groups and transactional ids. The garbage collector would not free it soon: in a
// quorum, idle connections still refer to the Node long after its term as leader has ended.
func (n *Node) releaseMachines() {
	for i, s := range n.groups {
		s.Look(func(shards.GroupMachine) { n.groupTallies[i].begin(nil) })
	}
	for i, s := range n.txns {
		s.Look(func(shards.TxnMachine) { n.txnTallies[i].begin(nil) })
	}
}
