package server

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/cmd/internal/config/quorumsetup"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/downgrades/featureguard"
	"github.com/kcoord/kcoord/cmd/internal/server/memory"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// open opens the listeners, storage, the broker and the coordinator, and starts to serve clients. The listeners are
// opened first, because a port in use is the most frequent reason for a failed start.
func (s *server) open(ctx context.Context, startBroker BrokerStarter) error {
	l, err := s.openListeners()
	if err != nil {
		return err
	}
	if s.adminAccess, err = s.openAdminAccess(l.admin); err != nil && l.admin != nil {
		return err
	} else if err != nil {
		s.log.Warn().Err(err).Msg("the HTTP port accepts no tokens")
	}
	var advertised string
	if l.kafka != nil {
		advertised = s.clientListeners[0].address()
	}
	// Writes wait while the disk is full. During startup, a stop signal makes these writes fail. After startup, they keep waiting
	// despite a signal, because the clients must be drained first.
	waiting, endWaiting := context.WithCancel(context.Background())
	defer context.AfterFunc(ctx, endWaiting)()
	if err := s.openStorage(waiting); err != nil {
		return err
	}
	opened := make(chan struct{})
	if err := s.openUpstream(advertised, startBroker, opened); err != nil {
		return err
	}
	if s.quorum != nil {
		err = s.quorum.join()
	} else {
		err = s.coordinateAlone()
	}
	close(opened)
	if err != nil {
		return err
	}
	s.coreClosers = len(s.closers)
	s.metrics.MustRegister(&coordinatorMetrics{s.nodes.stats, s.logStats}, &txnMetrics{s.nodes.txnStats, time.Now}, &ownerMetrics{s.nodes.ownerStats, time.Now})
	s.metrics.MustRegister(historyMetrics(s.nodes.historyStats), watchMetrics(s.nodes.open.Load), featureMetrics(s.features.Needs))
	if s.isEmbedded {
		s.awaitEmbedded()
	} else if !s.config.WatchesOnly {
		s.awaitBrokerSettings()
	}
	s.watchLayout()
	s.watchIsolation()
	if err := s.serveClients(l, advertised); err != nil {
		return err
	}
	s.logStarted(l, advertised)
	return nil
}

// path returns the path of a file in the data folder.
func (s *server) path(name string) string { return filepath.Join(s.config.Data, name) }

// downgradesFolder returns an absolute path, so that the printed commands work in any folder.
func (s *server) downgradesFolder() string {
	folder := s.path(datafolder.DowngradesFolder)
	if absolute, err := filepath.Abs(folder); err == nil {
		return absolute
	}
	return folder
}

// openStorage opens the coordinator's log. The log is replicated if the data folder was formatted for a quorum.
func (s *server) openStorage(ctx context.Context) error {
	m, err := datafolder.ReadMembership(s.config.Data)
	if err != nil {
		return err
	}
	if s.isEmbedded && (m != nil || s.config.Quorum.Listen != "") {
		return usererror.Errorf("kcoord dev has an embedded broker and cannot be a node of a quorum: run kcoord serve")
	}
	if s.config.WatchesOnly && (m != nil || s.config.Quorum.Listen != "") {
		return usererror.Errorf("kcoord watch cannot be a node of a quorum: use a data folder of its own, and remove the settings quorum.*")
	}
	if err := quorumsetup.Check(s.config, m); err != nil {
		return err
	}
	if err := datafolder.Protect(s.config.Data); err != nil {
		s.log.Warn().Err(err).Msg("other users of this machine may be able to read kcoord's data: let kcoord's user own the data folder")
	}
	isNew := !datafolder.IsUsed(s.config.Data)
	if m == nil {
		if err := datafolder.Reshard(s.config.Data, s.config.Shards, s.config.TxnShards, s.logOptions()); err != nil {
			return err
		}
	}
	if err := datafolder.ClaimShards(s.config.Data, datafolder.ShardsFile, s.config.Shards); err != nil {
		return err
	}
	if err := datafolder.ClaimShards(s.config.Data, datafolder.TxnShardsFile, s.config.TxnShards); err != nil {
		return err
	}
	if isNew { // assume that the brokers have an authorizer, until a broker says otherwise
		if err := datafolder.RememberAuthorizer(s.config.Data, true); err != nil {
			return err
		}
	}
	s.watchSpace(ctx)
	if m != nil {
		err = s.openQuorumStorage(m)
	} else {
		err = s.openBackend()
	}
	if err != nil {
		return err
	}
	if err := pebblelog.RemovePartial(vfs.Default, s.path(datafolder.DowngradesFolder)); err != nil {
		s.log.Warn().Err(err).Msg("an incomplete checkpoint could not be removed and takes up space")
	}
	return nil
}

const (
	// maxDeferredBytes limits the size of the records in the log that are not yet copied to the key table, which holds the latest
	// record of each key. It thereby limits how long a start takes after a crash. It is enough for 100,000 groups of ten
	// partitions, even if each commit covers only some of a group's partitions.
	maxDeferredBytes = 192 << 20
	// maxReplicaDeferredBytes replaces maxDeferredBytes in a quorum. It is lower, because a new leader cannot serve a shard until
	// it has copied the shard's remaining records from the log to the key table.
	maxReplicaDeferredBytes = 128 << 20
)

func (s *server) logOptions() pebblelog.Options {
	return pebblelog.Options{
		IndexVersion:  coordinator.IndexVersion,
		IsDisposable:  coordinator.IsDisposable,
		MaxOpenFiles:  s.fileLimits.tables,
		DeferredBytes: min(s.idleMemory, maxDeferredBytes),
		Fatal:         s.fatal,
		Space:         s.space,
		Logf:          func(format string, args ...any) { s.log.Debug().Str("part", "pebble").Msgf(format, args...) },
	}
}

// openBackend opens the log of a kcoord that runs alone.
func (s *server) openBackend() error {
	backend, err := pebblelog.Open(s.path(datafolder.LogFolder), coordinator.Index, s.logOptions())
	if err != nil {
		return datafolder.OpenLogError(err)
	}
	s.onClose(func(context.Context) error { return backend.Close() })
	s.backend, s.logStats = backend, backend.Stats
	return nil
}

// coordinateAlone opens the coordinator of a kcoord without a quorum. The coordinator stays open until the process ends.
func (s *server) coordinateAlone() error {
	_, closeNode, err := s.openNode(coordinator.Options{
		Backend: s.backend, Checkpoint: s.backend.Checkpoint, PreviousEpoch: datafolder.StoredEpoch(s.config.Data),
		RaiseEpochAbove: func(seen int32) (int32, error) { return datafolder.NextEpoch(s.config.Data, seen) },
	})
	if errors.Is(err, ownership.ErrOwnsNames) {
		return usererror.Errorf("%s: %w: run kcoord serve with it, or give kcoord watch a folder of its own", s.config.Data, err)
	}
	if err != nil {
		return err
	}
	s.onClose(func(context.Context) error { closeNode(); return nil })
	return datafolder.RememberWatchOnly(s.config.Data, s.config.WatchesOnly)
}

// serveClients starts to serve all listeners.
func (s *server) serveClients(l listeners, advertised string) error {
	for _, l := range s.clientListeners {
		if err := s.findBrokers(l); err != nil {
			return err
		}
	}
	broker, err := admin.NewBroker(s.upstream.ClientOptions()...)
	if err != nil {
		return err
	}
	s.onClose(func(context.Context) error { broker.Close(); return nil })
	broker.SkipAges = !s.config.HasLagSeconds
	s.lags.KeepPartitions, s.lags.SkipAges = s.config.GroupLag == "partitions", broker.SkipAges
	s.lags.SetRules(s.config.LagRules)
	s.kafka = s.newKafka()
	a := s.serveAdmin(l, broker, advertised)
	s.serveHTTP(l, broker, a)
	s.onClose(func(ctx context.Context) error { s.drainClients(ctx); return nil })
	for _, l := range s.clientListeners {
		s.serve(l.Name, func() error { return s.kafka.Serve(l.socket, &l.Listener) })
	}
	if s.quorum != nil {
		s.quorum.serve(a)
	}
	s.watchSharedPorts()
	s.watchClientPath()
	s.listening.Store(true)
	return nil
}

func (s *server) newKafka() *kafka.Server {
	o := kafka.Options{
		OffsetsPartitions: int32(s.config.Shards), TransactionVersion: s.config.Txn.TransactionVersion, Embedded: s.isEmbedded,
		Upstream: s.upstream, Instance: s.instance, OnlyClassicGroups: s.config.OnlyClassicGroups,
		Limits: s.kafkaLimits(s.currentConfig()), MaxSockets: s.fileLimits.sockets, Log: s.log, Metrics: s.metrics,
		ReceiveBufferBytes: memory.Setup().ReceiveBuffers(),
	}
	if s.isSidecar() {
		o.Layout = &s.layout
		o.MaxSockets, o.SpareConnections = s.fileLimits.shareWithBrokers()
	}
	if s.config.TakesPort {
		o.SettingsGuard = s.openOwnBroker()
	}
	if s.quorum != nil {
		o.Quorum, o.Versions = s.quorum, s.quorum
	} else {
		node := s.nodes.open.Load()
		o.Node, o.Versions = node, node.Versions
	}
	if !s.isEmbedded {
		o.Features = featureguard.Router{Local: &s.features, Quorum: o.Quorum}
	}
	return kafka.New(o)
}
