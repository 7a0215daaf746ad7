package server

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/sidecars"
	"github.com/kcoord/kcoord/internal/wait"
)

// layout tells a sidecar which other brokers have one. It stays empty in a gateway.
type layout struct {
	quorum         *quorumNode                    // nil if kcoord runs alone
	facts          atomic.Pointer[sidecars.Facts] // nil until the broker has answered
	hasDataBrokers atomic.Bool
	readAt         atomic.Pointer[time.Time] // when the broker last answered

	looking  sync.Mutex
	look     func()    // nil until watchLayout
	lookedAt time.Time // when the latest look ended

	askSettings func(brokers []int32) []cluster.KnownSettings // set together with look
}

const (
	layoutInterval = time.Second
	// leaderInterval replaces it on the leader. Clients must leave a stopping broker before it leaves Metadata.
	leaderInterval = 250 * time.Millisecond
	// maxLeadersAge is how long the leaders of the internal topics count as known.
	maxLeadersAge = 2 * time.Second
	// layoutFreshness is how long a look is good for a take, which checks each of its names.
	layoutFreshness = 50 * time.Millisecond
	// layoutPause replaces the interval while the account may not describe the internal topics, because brokers log each denial.
	layoutPause = 30 * time.Second
)

func (s *server) isSidecar() bool { return !s.isEmbedded && !s.isGateway() && !s.config.WatchesOnly }

// watchLayout keeps the layout up to date until the shutdown.
func (s *server) watchLayout() {
	if !s.isSidecar() {
		return
	}
	s.layout.quorum = s.quorum
	ctx, cancel := context.WithCancel(context.Background())
	sender, disconnect := s.upstream.Sender()
	ended := make(chan struct{})
	s.onClose(func(context.Context) error { cancel(); <-ended; disconnect(); return nil })
	s.metrics.MustRegister(&s.layout)
	s.layout.looking.Lock()
	s.layout.askSettings = newAskSettings(ctx, sender)
	s.layout.look = s.newLook(ctx, cluster.Broker(sender, cluster.AnyBroker).WithTimeout(upstreamTimeout))
	s.layout.looking.Unlock()
	go func() {
		defer close(ended)
		for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; pause = s.layout.interval() {
			s.layout.current()
		}
	}()
}

func (l *layout) interval() time.Duration {
	if l.quorum != nil && l.quorum.Role().Node != nil {
		return leaderInterval
	}
	return layoutInterval
}

// newLook returns a function that asks the broker, and updates the layout.
func (s *server) newLook(ctx context.Context, broker cluster.RequestorFunc) func() {
	var detector sidecars.Detector
	var placement sidecars.Placement
	var askedAt time.Time
	brokerOf := map[int32]int32{}
	return func() {
		if !errors.Is(placement.Err, kerr.TopicAuthorizationFailed) || time.Since(askedAt) >= layoutPause {
			askedAt = time.Now()
			if p, err := sidecars.ReadPlacement(ctx, broker); err == nil {
				placement = p
				s.layout.readAt.Store(new(askedAt))
			} else {
				placement.Err, placement.IsStale = err, true // followers keep relaying, but the metrics must not look current
			}
		}
		if placement.Live != nil {
			brokers := s.currentBrokers()
			f := sidecars.Facts{Placement: placement, Sidecars: s.sidecarAddresses(brokerOf), Settings: brokers.Values, HidesSettings: brokers.IsRefused}
			s.setLayout(&f, detector.HasDataBrokers(time.Now(), f))
		}
	}
}

// current returns fresh facts, or nil if the broker has never answered.
func (l *layout) current() *sidecars.Facts {
	l.looking.Lock()
	defer l.looking.Unlock()
	if l.look != nil && time.Since(l.lookedAt) >= layoutFreshness {
		l.look()
		l.lookedAt = time.Now()
	}
	return l.facts.Load()
}

func (s *server) setLayout(f *sidecars.Facts, hasDataBrokers bool) {
	before, hadDataBrokers := s.layout.facts.Swap(f), s.layout.hasDataBrokers.Swap(hasDataBrokers)
	if before != nil && slices.ContainsFunc(f.Live, func(broker int32) bool { return !slices.Contains(before.Live, broker) }) {
		s.brokerSettings.Wake() // a broker that has restarted may advertise other addresses
	}
	if !hasDataBrokers {
		return
	}
	var warned []int32
	if hadDataBrokers {
		warned, _ = before.ReplicasWithoutSidecar(true)
	} else {
		s.log.Info().Msg("some brokers have no sidecar, and their records do not pass through kcoord")
	}
	if without, _ := f.ReplicasWithoutSidecar(true); without != nil && !slices.Equal(without, warned) {
		s.log.Warn().Ints32("brokers", without).Msg("these brokers have a replica of an internal topic but no sidecar, so their clients may bypass kcoord: run kcoord check")
	}
}

// sidecarAddresses returns the addresses of the sidecars that have identified their broker. It keeps the broker of each node
// in brokerOf, because a node that restarts while its broker is down cannot name it.
func (s *server) sidecarAddresses(brokerOf map[int32]int32) map[int32][]string {
	all := map[int32][]string{}
	if s.quorum == nil {
		if c, ok := s.upstream.Cluster(); ok && c.NodeID >= 0 {
			for _, l := range s.clientListeners {
				all[c.NodeID] = append(all[c.NodeID], l.address())
			}
		}
		return all
	}
	status := s.quorum.replica.Status()
	for _, m := range slices.Concat(status.Observers, status.Voters) {
		i := infoOf(m)
		if i.Port != 0 && i.Broker >= 0 {
			brokerOf[m.Node] = i.Broker
		}
		if broker, isKnown := brokerOf[m.Node]; isKnown {
			all[broker] = nil
			for _, at := range i.Listeners {
				all[broker] = append(all[broker], net.JoinHostPort(at.Host, strconv.Itoa(at.Port)))
			}
			slices.Sort(all[broker])
		}
	}
	return all
}

func (s *server) currentBrokers() config.Brokers {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.brokers
}

// HasDataBrokers implements relay.Layout. A follower has the leader's view, so that all nodes name the same coordinators. A
// leader of an older release reports none, and could not handle relayed requests.
func (l *layout) HasDataBrokers() bool {
	if l.quorum == nil || l.quorum.Role().Node != nil {
		return l.hasDataBrokers.Load()
	}
	i, _, ok := l.quorum.leadersInfo()
	return ok && i.HasDataBrokers
}

// HasSidecar implements relay.Layout.
func (l *layout) HasSidecar(broker int32) bool {
	f := l.facts.Load()
	return f != nil && f.HasSidecar(broker)
}

// isInSync reports whether a broker is known to have a replica of an internal topic in sync.
func (l *layout) isInSync(broker int32) bool {
	f := l.facts.Load()
	return f != nil && slices.Contains(f.InSync, broker)
}

// NamesOtherSidecar tells package kafka whether to send a client on. It first looks again, because the client may know of an
// election that this node has not seen yet.
func (l *layout) NamesOtherSidecar(name entity.Name, broker int32) bool {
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

// isLedElsewhere returns false if this node's view may be outdated. Serving the client is always safe.
func (l *layout) isLedElsewhere(name entity.Name, broker int32) bool {
	f := l.facts.Load()
	if f == nil || f.IsStale {
		return false
	}
	leader := f.Leader(name)
	return leader != broker && f.HasSidecar(leader) && time.Since(*l.readAt.Load()) < maxLeadersAge
}

var (
	descReplicasWithoutSidecar = desc("kcoord_replicas_without_sidecar",
		"Brokers that have a replica of __consumer_offsets or __transaction_state, but no sidecar. Only on a sidecar. Missing if it cannot describe these topics or the brokers' settings.")
	descDataBrokers = desc("kcoord_data_brokers", "Live brokers that have no sidecar. Only on a sidecar.")
)

// Describe implements prometheus.Collector.
func (*layout) Describe(ch chan<- *prometheus.Desc) {
	ch <- descReplicasWithoutSidecar
	ch <- descDataBrokers
}

// Collect implements prometheus.Collector.
func (l *layout) Collect(ch chan<- prometheus.Metric) {
	f := l.facts.Load()
	if f == nil {
		return
	}
	ch <- prometheus.MustNewConstMetric(descDataBrokers, prometheus.GaugeValue, float64(len(slices.DeleteFunc(slices.Clone(f.Live), f.HasSidecar))))
	if without, isComplete := f.ReplicasWithoutSidecar(l.hasDataBrokers.Load()); isComplete || without != nil {
		ch <- prometheus.MustNewConstMetric(descReplicasWithoutSidecar, prometheus.GaugeValue, float64(len(without)))
	}
}
