package server

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/datafolder"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// open opens the listeners, storage, the broker and the coordinator, and starts to serve clients. The listeners are
// opened first, because a port in use is the most frequent reason for a failed start.
func (s *server) open(startBroker BrokerStarter) error {
	l, err := s.openListeners()
	if err != nil {
		return err
	}
	if err := s.openGateway(); err != nil {
		return err
	}
	advertised := cmp.Or(s.config.Advertise, l.kafka.Addr().String())
	backend, err := s.openBackend()
	if err != nil {
		return err
	}
	var node *coordinator.Node
	opened := make(chan struct{}) // closed after openNode has returned; node is nil if openNode failed
	o := s.upstreamOptions(advertised)
	o.IsSelf = s.isSelf(l.kafka.Addr())
	o.OnDeleted = func(topics map[string][16]byte) error {
		<-opened
		return s.deleteOffsets(node, topics)
	}
	o.CheckCluster = func(cluster string) error {
		return datafolder.ClaimCluster(s.config.Data, s.config.ClusterID, cluster, func(reason string) error {
			if <-opened; node == nil {
				return errors.New("the coordinator was not started")
			}
			return node.RetireProducers(reason)
		})
	}
	o.OnConnect = func() {
		select {
		case <-opened:
			if node != nil {
				node.RenewProducerIDs()
			}
		default: // the node is not open yet, and gets producer ids when it opens
		}
	}
	o.OnWrongCluster = func(err error) {
		select {
		case s.failed <- err:
		default: // the process already ends because of another error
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
	s.onClose(func(context.Context) error { s.upstream.Close(); return nil })
	node, err = s.openNode(backend, startBroker != nil)
	close(opened)
	if err != nil {
		return err
	}
	if startBroker != nil {
		s.awaitEmbedded()
	}
	if err := s.serveClients(l, node, advertised); err != nil {
		return err
	}
	s.logStarted(l, advertised)
	return nil
}

// upstreamOptions returns how to connect to the broker.
func (s *server) upstreamOptions(advertised string) upstream.Options {
	c := s.config
	o := upstream.Options{
		Addr: c.Upstream, Advertised: advertised, Log: s.log, Refresh: c.TopicsRefresh, MaxAge: c.TopicsMaxAge,
	}
	if s.gateway != nil {
		o.Seeds, o.OnBrokers = c.Upstreams, s.gateway.See
		return o
	}
	if c.NodeID >= 0 {
		id := int32(c.NodeID)
		o.NodeID = &id
	}
	return o
}

// openBackend opens the coordinator's log.
func (s *server) openBackend() (*pebblelog.Backend, error) {
	if err := datafolder.ClaimShards(s.config.Data, datafolder.ShardsFile, s.config.Shards); err != nil {
		return nil, err
	}
	if err := datafolder.ClaimShards(s.config.Data, datafolder.TxnShardsFile, s.config.TxnShards); err != nil {
		return nil, err
	}
	backend, err := pebblelog.Open(filepath.Join(s.config.Data, datafolder.LogFolder), coordinator.Index, pebblelog.Options{
		MaxOpenFiles: s.fileLimits.tables,
		Logf:         func(format string, args ...any) { s.log.Debug().Str("part", "pebble").Msgf(format, args...) },
	})
	if err != nil {
		return nil, datafolder.OpenLogError(err)
	}
	s.onClose(func(context.Context) error { return backend.Close() })
	if err := pebblelog.RemovePartial(vfs.Default, filepath.Join(s.config.Data, datafolder.DowngradesFolder)); err != nil {
		s.log.Warn().Err(err).Msg("an incomplete checkpoint could not be removed and takes up space")
	}
	return backend, nil
}

// openNode opens the coordinator.
func (s *server) openNode(backend *pebblelog.Backend, embedded bool) (*coordinator.Node, error) {
	raiseEpoch := func() (int32, error) { return datafolder.NextEpoch(s.config.Data, time.Now()) }
	epoch, err := raiseEpoch()
	if err != nil {
		return nil, err
	}
	ids, markers := s.upstream.ProducerIDs(embedded), s.upstream.Markers()
	s.onClose(func(context.Context) error { ids.Close(); markers.Close(); return nil })
	node, err := coordinator.Open(coordinator.Options{
		Backend: backend, Shards: s.config.Shards, Group: s.config.Group, Log: s.log,
		Checkpoint: backend.Checkpoint, Downgrades: filepath.Join(s.config.Data, datafolder.DowngradesFolder),
		TxnShards: s.config.TxnShards, Txn: s.config.Txn, ProducerIDs: ids, Brokers: markers, CoordinatorEpoch: epoch, RaiseEpoch: raiseEpoch,
	})
	if err != nil {
		return nil, err
	}
	s.onClose(func(context.Context) error { node.Close(); return nil })
	s.metrics.MustRegister(&coordinatorMetrics{node.Stats, backend.Stats}, &txnMetrics{node.TxnStats, time.Now})
	s.node = node
	return node, nil
}

// deleteOffsets deletes the offsets of deleted topics in all groups.
func (s *server) deleteOffsets(node *coordinator.Node, topics map[string][16]byte) error {
	offsets, err := node.DeleteTopicOffsets(topics)
	if err != nil {
		return err
	}
	if offsets > 0 {
		s.log.Info().Strs("topics", slices.Sorted(maps.Keys(topics))).Int("offsets", offsets).Msg("deleted the offsets of deleted topics")
	}
	return nil
}

// awaitEmbedded waits for the embedded broker, because the first client would otherwise have to retry FindCoordinator.
func (s *server) awaitEmbedded() {
	select {
	case <-s.upstream.Ready():
	case <-time.After(upstreamTimeout):
	}
}

// serveClients starts to serve all listeners.
func (s *server) serveClients(l listeners, node *coordinator.Node, advertised string) error {
	broker, err := admin.NewBroker(advertised, s.upstream.Dial)
	if err != nil {
		return err
	}
	s.onClose(func(context.Context) error { broker.Close(); return nil })
	if l.http != nil {
		if s.config.GroupLag != "off" {
			s.metrics.MustRegister(&lagMetrics{partitions: s.config.GroupLag == "partitions", lags: func(ctx context.Context) (groupLags, error) {
				return admin.AllLags(ctx, node, broker)
			}})
		}
		h := newHTTP(s.metrics, s.checkReady, s.warning)
		s.onClose(func(context.Context) error { return h.Close() }) // does not wait for requests: monitoring repeats them
		s.serve("http", func() error { return h.Serve(limitConnections(l.http, s.fileLimits.http)) })
	}
	k := kafka.New(kafka.Options{
		Coordinator: node, Transactions: node, Versions: node.Versions, OffsetsPartitions: node.Partitions(),
		TransactionVersion: s.config.Txn.TransactionVersion, Embedded: s.config.Upstream == "" && s.gateway == nil,
		Upstream: s.upstream, Gateway: s.gateway, Advertised: s.config.Advertise, Instance: s.instance,
		Limits: kafkaLimits(s.config), MaxSockets: s.fileLimits.sockets, Log: s.log, Metrics: s.metrics,
	})
	s.kafka = k
	if l.admin != nil {
		s.serveAdmin(l, node, broker, advertised)
	}
	s.onClose(func(ctx context.Context) error {
		if err := k.Shutdown(ctx); err != nil {
			s.log.Warn().Msg("closed connections with pending requests, because shutdown.timeout.ms had passed")
		}
		return nil
	})
	s.serve("kafka", func() error { return k.Serve(l.kafka) })
	s.listening.Store(true)
	return nil
}

func (s *server) serveAdmin(l listeners, node *coordinator.Node, broker *admin.Broker, advertised string) {
	a := admin.New(admin.Options{Coordinator: node, Versions: node.Versions, Broker: broker, Listener: s.kafka, Log: s.log, Node: &adminpb.DescribeNodeResponse{
		Version: s.version, Listen: l.kafka.Addr().String(), Advertised: advertised, Upstream: s.config.Upstream, Instance: s.instance,
	}})
	s.onClose(func(ctx context.Context) error { a.Drain(ctx); return nil })
	s.serve("admin", func() error { return a.Serve(limitConnections(l.admin, s.fileLimits.admin)) })
}
