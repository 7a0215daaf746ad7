package sidecars

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/wait"
)

// Node is a sidecar, as it describes itself.
type Node struct {
	ID        int32    // the sidecar's node id in its quorum
	Broker    int32    // the id of its broker; -1 until the sidecar has identified it
	Addresses []string // the addresses of all its listeners
	IsLost    bool     // clients cannot find this sidecar, for example because its broker sends them elsewhere
	IsGone    bool     // the sidecar no longer answers the quorum's leader, so the other fields may be outdated
	IsOld     bool     // see Facts.Old

	Shared *SharedPorts // nil unless the sidecar takes over its broker's ports
}

// Quorum is the quorum of a sidecar.
type Quorum interface {
	// Leads reports whether this node is the leader.
	Leads() bool
	// LeaderSeesDataBrokers reports whether the quorum's leader has found a live broker without a sidecar (see
	// Layout.SeesDataBrokers). It returns false if that is unknown.
	LeaderSeesDataBrokers() bool
}

// Options are the sources of a Layout.
type Options struct {
	Brokers  cluster.Sender
	Settings *brokersettings.Watcher // must watch the settings in Keys
	Nodes    func() []Node           // returns all sidecars, including this one
	Quorum   Quorum                  // nil if kcoord runs alone
	Log      zerolog.Logger
}

// Layout keeps the Facts of a running sidecar up to date. Until Start, it knows no brokers.
type Layout struct {
	o              Options
	facts          atomic.Pointer[Facts] // nil until the broker has answered
	hasDataBrokers atomic.Bool
	readAt         atomic.Pointer[time.Time] // when the broker last answered

	looking  sync.Mutex
	look     func()    // reads the layout from the broker; nil until Start
	lookedAt time.Time // when the latest call of look ended

	askSettings func(brokers []int32) []cluster.KnownSettings // set together with look
}

const (
	lookTimeout    = 3 * time.Second
	layoutInterval = time.Second
	// leaderInterval is how often the quorum's leader reads the layout; other nodes use layoutInterval. It is short, because the
	// leader must notice early that its broker is stopping. Clients must move away from that broker before it disappears from
	// Metadata.
	leaderInterval = 250 * time.Millisecond
	// maxLeadersAge is how long kcoord trusts a broker's answer about who leads the partitions of the internal topics.
	maxLeadersAge = 2 * time.Second
	// layoutFreshness is how long one Metadata response is reused while kcoord takes over many groups or transactional ids.
	layoutFreshness = 50 * time.Millisecond
	// layoutPause is the pause between two reads of the internal topics while kcoord's account lacks the right to describe them.
	// It replaces the usual interval, because brokers log each denial.
	layoutPause = 30 * time.Second
)

// Start keeps reading the layout until stop is called.
func (l *Layout) Start(o Options) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	l.looking.Lock()
	l.o = o
	l.askSettings = newAskSettings(ctx, o.Brokers)
	l.look = l.newLook(ctx, cluster.Broker(o.Brokers, cluster.AnyBroker).WithTimeout(lookTimeout))
	l.looking.Unlock()
	var running sync.WaitGroup
	running.Go(func() {
		for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; pause = l.interval() {
			l.current()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func (l *Layout) interval() time.Duration {
	if l.o.Quorum != nil && l.o.Quorum.Leads() {
		return leaderInterval
	}
	return layoutInterval
}

// newLook returns a function that asks the broker, and updates the layout.
func (l *Layout) newLook(ctx context.Context, broker cluster.RequestorFunc) func() {
	var detector Detector
	var placement Placement
	var askedAt, firstFactsAt time.Time
	brokerOf := map[int32]int32{}
	createTopic := newTopicCreator(ctx, broker)
	return func() {
		if !errors.Is(placement.Err, kerr.TopicAuthorizationFailed) || time.Since(askedAt) >= layoutPause {
			askedAt = time.Now()
			if p, err := ReadPlacement(ctx, broker); err == nil {
				placement = p
				l.readAt.Store(new(askedAt))
			} else {
				// Keep the old placement, so that the quorum's followers keep relaying requests to the leader. Mark the placement
				// as stale, so that the metrics do not show it as current.
				placement.Err, placement.IsStale = err, true
			}
		}
		if placement.Live != nil {
			if firstFactsAt.IsZero() {
				firstFactsAt = time.Now()
			}
			brokers, nodes := l.o.Settings.Latest(), l.o.Nodes()
			f := Facts{Placement: placement, Settings: brokers.Values, HidesSettings: brokers.IsRefused}
			f.addSidecars(nodes, brokerOf)
			isAnyUnnamed := len(nodes) == 0 || len(brokerOf) < len(nodes)
			f.AwaitsSidecars = isAnyUnnamed && time.Since(firstFactsAt) < startDelay
			l.setFacts(&f, detector.HasDataBrokers(time.Now(), f))
			createTopic(f)
		}
	}
}

// newTopicCreator returns a function that makes the brokers create __transaction_state when they need it. Kafka creates that
// topic at the first FindCoordinator for a transactional id, but kcoord answers that request itself for its own ids.
//
// Brokers log each failure, so the function tries again only after layoutPause, or with another number of brokers.
func newTopicCreator(ctx context.Context, broker kmsg.Requestor) func(Facts) {
	var triedAt time.Time
	var triedWith int
	return func(f Facts) {
		if !f.needsTransactionsTopic() || len(f.Live) == triedWith && time.Since(triedAt) < layoutPause {
			return
		}
		triedAt, triedWith = time.Now(), len(f.Live)
		req := &kmsg.FindCoordinatorRequest{CoordinatorType: int8(entity.Txn), CoordinatorKey: cluster.ClientID, CoordinatorKeys: []string{cluster.ClientID}}
		_, _ = req.RequestWith(ctx, broker) // the next facts show the result
	}
}

// current returns the facts about the cluster, or nil if the broker has never answered. After Start, it first refreshes the
// facts, unless the latest attempt ended less than layoutFreshness ago.
func (l *Layout) current() *Facts {
	l.looking.Lock()
	defer l.looking.Unlock()
	if l.look != nil && time.Since(l.lookedAt) >= layoutFreshness {
		l.look()
		l.lookedAt = time.Now()
	}
	return l.facts.Load()
}

func (l *Layout) setFacts(f *Facts, hasDataBrokers bool) {
	before, hadDataBrokers := l.facts.Swap(f), l.hasDataBrokers.Swap(hasDataBrokers)
	if before != nil && slices.ContainsFunc(f.Live, func(broker int32) bool { return !slices.Contains(before.Live, broker) }) {
		l.o.Settings.Wake() // a broker that has restarted may advertise other addresses
	}
	if !hasDataBrokers {
		return
	}
	var warned []int32
	if hadDataBrokers {
		warned, _ = before.ReplicasWithoutSidecar(before.States())
	} else {
		l.o.Log.Info().Msg("some brokers have no sidecar, and their records do not pass through kcoord")
	}
	if without, _ := f.ReplicasWithoutSidecar(f.States()); without != nil && !slices.Equal(without, warned) {
		l.o.Log.Warn().Ints32("brokers", without).Msg("these brokers have a replica of an internal topic but no sidecar, so their clients may bypass kcoord: run kcoord check")
	}
}

// addSidecars adds the sidecars whose broker is known. It remembers the broker of each node in brokerOf, because a node that
// restarts while its broker is down cannot name that broker.
func (f *Facts) addSidecars(nodes []Node, brokerOf map[int32]int32) {
	f.Sidecars, f.Shared, f.Gone, f.Old = map[int32][]string{}, map[int32]SharedPorts{}, map[int32]bool{}, map[int32]bool{}
	for _, n := range nodes {
		if n.Broker >= 0 {
			brokerOf[n.ID] = n.Broker
		}
		broker, isKnown := brokerOf[n.ID]
		isSecond := (n.IsLost && !f.Gone[broker] || n.IsGone) && f.Sidecars[broker] != nil
		if !isKnown || isSecond {
			continue
		}
		f.Sidecars[broker], f.Gone[broker], f.Old[broker] = n.Addresses, n.IsGone, n.IsOld
		delete(f.Shared, broker)
		if n.Shared != nil {
			f.Shared[broker] = *n.Shared
		}
	}
}

// Facts returns the latest facts, or nil if the broker has never answered. It sends no request.
func (l *Layout) Facts() *Facts { return l.facts.Load() }

// SeesDataBrokers reports whether this node has found a live broker without a sidecar.
func (l *Layout) SeesDataBrokers() bool { return l.hasDataBrokers.Load() }

// HasDataBrokers implements relay.Layout. A follower uses the leader's view, so that all nodes name the same coordinators.
func (l *Layout) HasDataBrokers() bool {
	if l.o.Quorum == nil || l.o.Quorum.Leads() {
		return l.SeesDataBrokers()
	}
	return l.o.Quorum.LeaderSeesDataBrokers()
}

// HasSidecar implements relay.Layout.
func (l *Layout) HasSidecar(broker int32) bool {
	f := l.facts.Load()
	return f != nil && f.HasSidecar(broker)
}

// NamesOtherSidecar reports whether the brokers send the clients of a group or transactional id to the sidecar of another broker.
// Before it returns true, it asks the broker again, because the client may know of an election that this node has not seen yet.
func (l *Layout) NamesOtherSidecar(name entity.Name, broker int32) bool {
	if !l.isLedElsewhere(name, broker) {
		return false
	}
	looked := make(chan struct{})
	go func() {
		defer close(looked)
		l.current()
	}()
	select {
	case <-looked:
		return l.isLedElsewhere(name, broker)
	case <-time.After(leaderInterval):
		return false
	}
}

// isLedElsewhere reports whether another broker with a sidecar leads the partition that stores a group or transactional id. It
// returns false if this node's facts may be outdated. This node then serves the client itself, which is always safe.
func (l *Layout) isLedElsewhere(name entity.Name, broker int32) bool {
	f := l.facts.Load()
	if f == nil || f.IsStale {
		return false
	}
	leader := f.Leader(name)
	return leader != broker && f.HasSidecar(leader) && time.Since(*l.readAt.Load()) < maxLeadersAge
}
