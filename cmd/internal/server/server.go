package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/api/kafka/embedded"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/downgrades/featureguard"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/cmd/internal/server/clientpath"
	"github.com/kcoord/kcoord/cmd/internal/server/memory"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/net/bulk"
	"github.com/kcoord/kcoord/internal/net/splice"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// server is a running kcoord.
type server struct {
	load        func() (config.Config, error) // reads the settings again
	config      config.Config                 // settings at the start
	version     string
	fileLimits  fileLimits
	idleMemory  int64 // idle.memory.max.bytes, or its default
	systemd     *systemdNotifier
	kafka       *kafka.Server
	adminAccess admin.Access
	log         zerolog.Logger
	fatal       func(error) // ends the process at once after storage has failed
	metrics     registry
	nodes       nodes
	features    featureguard.Service
	layout      sidecars.Layout // stays empty unless kcoord is a sidecar
	isolation   *sidecars.Isolation
	clientPath  clientpath.Watch
	lags        lag.Cache
	hanging     health.HangingSearch
	space       *diskspace.Disk
	backend     *pebblelog.Backend // nil in a quorum
	quorum      *quorumNode        // nil if kcoord runs alone
	logStats    func() pebblelog.Stats
	isEmbedded  bool // the broker runs in this process
	upstream    *upstream.Broker
	producerIDs *upstream.ProducerIDs
	markers     *upstream.Markers
	reloads     chan chan<- *adminpb.ReloadSettingsResponse // see requestReload

	followedFiles chan config.BrokersFile // see clearPort
	failed        chan error              // errors that end the process
	instance      string                  // identifies this kcoord to its commands: a random id, or in a quorum an id that all nodes share
	listening     atomic.Bool             // true while kcoord accepts Kafka clients
	closers       []func(context.Context) error
	coreClosers   int // closers[:coreClosers] close storage, the broker and the coordinator

	problemSince atomic.Pointer[time.Time] // nil: the readiness check has no problem
	fileProblems atomic.Pointer[[]string]  // the latest result of reloadFiles
	hasTxnIDs    atomic.Bool               // see ownsTxnIDs
	checkCommand string

	replicationInFile string // see replicationName

	clientListeners []*clientListener
	stores          map[ssl.Settings]*ssl.Stores
	watched         []*watchedFiles
	logins          logins

	brokerSettings *brokersettings.Watcher
	ownBroker      ownBroker           // unused without sidecar.takes.port
	differences    []config.Difference // the differences from the brokers' settings, as last logged

	// Only the goroutine of Run changes these fields.
	mu       sync.Mutex
	brokers  config.Brokers
	current  config.Config // settings after the latest reload, with the limits that follow the brokers
	obstacle error         // why the brokers keep all new names; see followVerification
}

// Options are what a command passes to Run.
type Options struct {
	Config  config.Config
	Load    func() (config.Config, error) // reads the settings again for a reload
	Version string                        // the release of kcoord
	// CheckCommand is kcoord check with the flags of this server.
	CheckCommand string
	// StartBroker is nil if the broker is another process.
	StartBroker BrokerStarter
}

// BrokerStarter starts the embedded broker of kcoord dev.
type BrokerStarter func(c config.Config, advertised string, log zerolog.Logger) (*embedded.Broker, error)

// Run runs kcoord until ctx is canceled, and then shuts it down.
func Run(ctx context.Context, o Options) (err error) {
	c := o.Config
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP) // before anything else, because an unhandled SIGHUP ends the process
	defer signal.Stop(hangup)
	log := newLog(c)
	defer log.Flush()
	s := &server{
		load: o.Load, version: o.Version, systemd: newSystemdNotifier(), config: c, fileLimits: divideFileLimit(openFileLimit()), log: log.Logger,
		metrics: registry{prometheus.NewRegistry()}, failed: make(chan error, 3), instance: rand.Text(), isEmbedded: o.StartBroker != nil,
		fatal: log.StorageFailed, idleMemory: cmp.Or(int64(c.IdleMemory), memory.Setup().Idle()), isolation: sidecars.NewIsolation(),
		reloads:       make(chan chan<- *adminpb.ReloadSettingsResponse),
		followedFiles: make(chan config.BrokersFile, 1),
		checkCommand:  o.CheckCommand,
		ownBroker:     ownBroker{changes: make(chan struct{}, 1)},
	}
	splice.Limit(s.fileLimits.pipes)
	bulk.Limit(memory.Setup().Bulk())
	s.brokerSettings = brokersettings.New(s.log, slices.Concat(config.SharedKeys(), sidecars.Keys, []string{config.BatchBytesKey})...)
	s.brokers.IsPending = !s.isEmbedded
	s.current = c.Follow(s.brokers)
	s.metrics.MustRegister(log, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if len(c.Ignored) > 0 {
		s.log.Info().Msgf("ignoring settings that only concern the broker: %s", strings.Join(c.Ignored, " "))
	}
	if len(c.Unsupported) > 0 {
		s.log.Info().Msgf("ignoring settings that kcoord does not support yet: %s", strings.Join(c.Unsupported, " "))
	}
	for _, warning := range c.Warnings {
		s.log.Warn().Msg(warning)
	}
	defer func() { err = errors.Join(err, s.shutdown()) }()
	if err := s.open(ctx, o.StartBroker); err != nil {
		return err
	}
	s.metrics.MustRegister(diskMetric(s.diskWait), spaceMetrics{s.space}, certificateMetrics(s.certificates))
	if c.Upstream != "" {
		go s.logUpstream(ctx)
	}
	if s.isGateway() {
		go s.refuseUnknownBrokers(ctx)
	}
	return s.wait(ctx, hangup)
}

// wait is the server's main loop. It reloads files that have changed. It also reloads the settings on request, and when the
// brokers' settings change. It returns when ctx is canceled or a listener fails.
func (s *server) wait(ctx context.Context, hangup <-chan os.Signal) error {
	judged := s.isolation.Judged()
	ended := make(chan struct{})
	defer close(ended)
	go s.systemd.runWatchdog(ended, s.awaitShards)
	go s.watchDisk(ended)
	tick := time.NewTicker(reloadInterval)
	defer tick.Stop()
	for {
		select {
		case <-judged:
			judged = nil
			s.systemd.ready()
		case <-tick.C:
			s.fileProblems.Store(new(s.reloadFiles()))
			s.followVerification() // the live brokers can change without a change of their settings
		case <-hangup:
			s.reload("SIGHUP")
		case answer := <-s.reloads:
			answer <- s.reload("config reload")
		case file := <-s.followedFiles:
			s.noteFollowedFile(file)
		case <-s.ownBroker.changes:
			s.applyLimits()
			s.logDifferences()
		case b := <-s.brokerSettings.Updates():
			s.followBrokers(config.Brokers(b))
		case <-ctx.Done():
			s.systemd.stopping()
			s.log.Info().Msgf("%v: shutting down, completing pending requests for up to %s", context.Cause(ctx), s.currentConfig().ShutdownTimeout)
			return nil
		case err := <-s.failed:
			return err
		}
	}
}

// onClose registers a function for the shutdown. The functions run in reverse order: listeners first, then the
// coordinator, then storage.
func (s *server) onClose(f func(context.Context) error) { s.closers = append(s.closers, f) }

// serve runs the server of a listener in the background. If it fails, the process ends.
func (s *server) serve(name string, serve func() error) {
	go func() {
		err := serve()
		if err != nil && !errors.Is(err, kafka.ErrClosed) && !errors.Is(err, http.ErrServerClosed) {
			s.fail(fmt.Errorf("the %s listener failed: %w", name, err))
		}
	}()
}

// fail ends the process with an error.
func (s *server) fail(err error) {
	select {
	case s.failed <- err:
	default: // the process already ends because of another error
	}
}

// logStarted logs the addresses of kcoord. Scripts read them from this line.
func (s *server) logStarted(l listeners, advertised string) {
	e := s.log.Info()
	if l.kafka != nil {
		e = e.Stringer("kafka", l.kafka.Addr()).Str("advertised", advertised)
	}
	e = e.Str("admin", addressOf(l.admin, "off")).Str("http", addressOf(l.http, "off")).Str("data", s.config.Data)
	if l.kafka != nil && !s.config.IsDefault("listeners") {
		var all []string
		for _, l := range s.clientListeners {
			all = append(all, l.Name+"://"+l.socket.Addr().String())
		}
		e = e.Str("listeners", strings.Join(all, ","))
	}
	if s.config.Upstream != "" {
		e = e.Str("upstream", s.config.Upstream)
	}
	if s.quorum != nil {
		e = e.Stringer("quorum", s.quorum.port.Addr()).Int32("node", s.quorum.membership.NodeID)
	}
	page := s.pageURL(l)
	if page != "" {
		e = e.Str("page", page)
	}
	e.Msg("kcoord has started")
	if page != "" && s.printsPage() {
		s.log.Info().Msgf("see your groups and transactions at %s", page)
	}
}

// currentConfig returns the settings that are in effect.
func (s *server) currentConfig() config.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// shutdown closes everything within the shutdown timeout.
func (s *server) shutdown() error {
	s.listening.Store(false)
	ctx, cancel := context.WithTimeout(context.Background(), s.currentConfig().ShutdownTimeout)
	defer cancel()
	core := cmp.Or(s.coreClosers, len(s.closers))
	err := closeAll(ctx, s.closers[core:])
	isClosed, coreErr := s.space.RunUnlessBlocked(func() error { return closeAll(ctx, s.closers[:core]) })
	if !isClosed {
		s.log.Warn().Msg("stopping without the writes that wait for space; nothing that was acknowledged is lost")
	}
	return errors.Join(err, coreErr)
}

// drainClients completes the requests in flight. It then tells the next coordinator which transactional writes the brokers have
// answered.
func (s *server) drainClients(ctx context.Context) {
	if node := s.nodes.open.Load(); node != nil {
		node.BeginShutdown()
	}
	if err := s.kafka.Shutdown(ctx); err != nil {
		s.log.Warn().Msg("closed connections with pending requests, because shutdown.timeout.ms had passed")
	}
	s.nodes.drainWrites(ctx)
}

func closeAll(ctx context.Context, closers []func(context.Context) error) error {
	var errs []error
	for _, f := range slices.Backward(closers) {
		if err := f(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
