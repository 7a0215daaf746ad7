package server

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/kafka/hostacl"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/storage"
)

// openUpstream starts to watch the broker. The last argument is a channel that is closed once the coordinator has been opened, or
// has failed to open.
func (s *server) openUpstream(advertised string, startBroker BrokerStarter, opened <-chan struct{}) error {
	o, err := s.upstreamOptions()
	if err != nil {
		return err
	}
	o.HasNoClients, o.WatchAuthorizer = s.config.WatchesOnly, s.config.AuthorizesIfNeeded()
	o.WatchHostACLs = (o.WatchAuthorizer || s.config.Authorize) && !s.config.WatchesOnly && !s.isEmbedded
	o.HadNoAuthorizer = datafolder.HadNoAuthorizer(s.config.Data) // the previous run's answer lets groups work even if the broker is down when kcoord starts
	o.OnAuthorizer = func(mayHave bool) error { return datafolder.RememberAuthorizer(s.config.Data, mayHave) }
	o.HadHostACLs, o.LastHostACLs = datafolder.HadHostACLs(s.config.Data), datafolder.LastHostACLs(s.config.Data)
	o.OnHostACLs = func(set *hostacl.Set) error { return datafolder.RememberHostACLs(s.config.Data, set) }
	if s.config.TakesPort {
		o.LastCluster, _ = datafolder.ClusterOf(s.config.Data) // CheckCluster reports an unreadable folder
	}
	o.IsSelf, o.OnWrongCluster = s.isSelf, s.fail
	o.OnDeleted = func(topics map[string][16]byte) error {
		<-opened
		return s.deleteOffsets(topics)
	}
	o.CheckCluster = func(cluster string) error {
		return datafolder.ClaimCluster(s.config.Data, s.config.ClusterID, cluster, func(reason string) error {
			<-opened
			return s.retireProducers(reason)
		})
	}
	o.OnConnect = func() {
		s.brokerSettings.Wake()                       // reread the broker's settings, because it may have restarted
		if node := s.nodes.open.Load(); node != nil { // a coordinator that is not open yet gets its producer ids when it opens
			node.RenewProducerIDs()
		}
	}
	if startBroker != nil {
		broker, err := startBroker(s.config, advertised, s.log)
		if err != nil {
			return err
		}
		s.onClose(func(context.Context) error { broker.Close(); return nil })
		o.Dial = broker.Dial
	}
	s.upstream = upstream.Open(o)
	s.upstream.ConfigureGroups(s.config.Group.Consumer.Settings, s.config.MinConsumerSettings, s.config.MaxConsumerSettings)
	s.onClose(func(context.Context) error { s.upstream.Close(); return nil })
	if s.config.WatchesOnly {
		return nil
	}
	// These connections stay open across elections, so that a new leader need not compete with its clients for connections to the
	// brokers.
	s.producerIDs, s.markers = s.upstream.ProducerIDs(s.isEmbedded), s.upstream.Markers()
	s.onClose(func(context.Context) error { s.producerIDs.Close(); s.markers.Close(); return nil })
	if !s.isEmbedded {
		stop := s.upstream.KeepOpen(s.markers, s.producerIDs)
		s.onClose(func(context.Context) error { stop(); return nil })
		s.watchBrokerSettings()
	}
	return nil
}

// upstreamOptions returns how to connect to the broker.
func (s *server) upstreamOptions() (o upstream.Options, err error) {
	c := s.config
	o = upstream.Options{Addr: c.Upstream, Log: s.log, Refresh: c.TopicsRefresh, MaxAge: c.TopicsMaxAge}
	if o.Account, err = s.openAccount(""); err != nil {
		return o, err
	}
	if s.isGateway() || c.WatchesOnly {
		o.Seeds, o.OnBrokers = c.Upstreams, s.seeBrokers
		return o, nil
	}
	if c.NodeID >= 0 {
		o.NodeID = new(int32(c.NodeID))
	}
	shared, ok := account.SharedListener(c)
	if !ok {
		return o, nil
	}
	i := slices.IndexFunc(s.clientListeners, func(l *clientListener) bool { return l.Name == shared.Name })
	through, err := account.Open(account.ThroughSidecar(c.Account, shared), s.openStores)
	o.Advertised, o.HasSidecars, o.SidecarTLS = s.clientListeners[i].address(), true, through.TLS
	return o, err
}

// retireProducers retires all producer ids in the log, so that the data folder can be used with another Kafka cluster. It fails
// in a quorum.
func (s *server) retireProducers(reason string) error {
	if s.quorum != nil {
		return usererror.Errorf("%w, and the setting cluster.id cannot move a quorum to another cluster: correct upstream, or follow https://github.com/kcoord/kcoord/blob/main/docs/operate/backup.md#rebuild-the-kafka-cluster", upstream.ErrOtherCluster)
	}
	node := s.nodes.open.Load()
	if node == nil {
		return errors.New("the coordinator was not started")
	}
	return node.RetireProducers(reason)
}

// deleteOffsets deletes the offsets of deleted topics in all groups. Followers leave this to the leader. If the leader loses its
// leadership meanwhile, it does not retry when it is elected again. By then the offsets may belong to a new topic of the same
// name.
func (s *server) deleteOffsets(topics map[string][16]byte) error {
	node := s.nodes.open.Load()
	if node == nil {
		return nil
	}
	offsets, err := node.DeleteTopicOffsets(topics)
	if offsets > 0 {
		s.log.Info().Strs("topics", slices.Sorted(maps.Keys(topics))).Int("offsets", offsets).Msg("deleted the offsets of deleted topics")
	}
	if s.quorum != nil && (errors.Is(err, coordinator.ErrNotCoordinator) || errors.Is(err, storage.ErrDeposed)) {
		return nil
	}
	return err
}

// awaitEmbedded waits for the embedded broker, because the first client would otherwise have to retry FindCoordinator.
func (s *server) awaitEmbedded() {
	select {
	case <-s.upstream.Ready():
	case <-time.After(upstreamTimeout):
	}
}

// upstreamTimeout is how long kcoord waits for the first response of the broker before it logs a warning.
const upstreamTimeout = 3 * time.Second

// logUpstream logs a warning if the broker does not respond in time, and a message once it responds. Until then kcoord
// asks clients to retry requests that need the broker.
func (s *server) logUpstream(ctx context.Context) {
	timeout := time.NewTimer(upstreamTimeout)
	defer timeout.Stop()
	for waiting := true; waiting; {
		select {
		case <-s.upstream.Ready():
			waiting = false
		case <-timeout.C:
			if _, isLogged := errors.AsType[*upstream.LoginError](s.upstream.Down()); isLogged {
				continue
			}
			s.log.Warn().Msgf("the broker at %s does not respond: check that it is running and that --upstream is right; kcoord keeps trying", s.config.Upstream)
		case <-ctx.Done():
			return
		}
	}
	if c, ok := s.upstream.Cluster(); ok {
		at := s.config.Upstream
		if l := s.config.Account.Shared; l != nil { // log the address that clients use, because the broker may not have moved to its upstream address on loopback yet
			at = cmp.Or(l.Advertise, l.Listen)
		}
		s.log.Info().Str("cluster", c.ID).Int32("node", c.NodeID).Msgf("the broker at %s responds", at)
	}
}
