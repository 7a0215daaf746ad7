package server

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/clients"
	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/clienthost"
)

// reload applies settings that can change while kcoord runs, and logs all changes. If a setting is invalid, nothing
// changes.
func (s *server) reload() {
	s.systemd.reloading()
	defer s.systemd.ready()
	s.reloadFiles()
	next, err := s.load()
	if err != nil {
		s.log.Error().Msgf("SIGHUP: no setting was changed: %s", usererror.OneLine(err))
		return
	}
	s.mu.Lock()
	previous := s.current
	current, changes := previous.Reload(next)
	s.current = current
	s.mu.Unlock()
	s.kafka.Limit(s.kafkaLimits(current))
	s.upstream.Configure(current.TopicsRefresh, current.TopicsMaxAge)
	s.upstream.ConfigureGroups(current.Group.Consumer.Settings, current.MinConsumerSettings, current.MaxConsumerSettings)
	if node := s.nodes.open.Load(); node != nil {
		node.Configure(current.Group)
		node.LeaveToBroker(current.BrokerGroups, current.BrokerTxns)
		node.ConfigureHistory(s.historyConfig(current))
		node.ConfigureMirror(coordinator.MirrorConfig(current.Mirror))
	}
	if s.quorum != nil {
		s.quorum.port.SetNodes(current.Quorum.NodePrincipals)
	}
	// Log a change of the log level if the old or the new level allows it.
	zerolog.SetGlobalLevel(min(logLevel(previous), logLevel(current)))
	for _, c := range changes {
		if c.Effective {
			s.log.Info().Msgf("SIGHUP: %s", c)
		} else {
			s.log.Warn().Msgf("SIGHUP: %s", c)
		}
	}
	for _, warning := range current.Warnings {
		if !slices.Contains(previous.Warnings, warning) {
			s.log.Warn().Msgf("SIGHUP: %s", warning)
		}
	}
	if len(changes) == 0 {
		s.log.Info().Msg("SIGHUP: the settings are the same as before")
	}
	zerolog.SetGlobalLevel(logLevel(current))
}

func (s *server) kafkaLimits(c config.Config) kafka.Limits {
	ofListener := map[string]int{}
	for _, l := range c.Listeners {
		ofListener[l.Name] = l.MaxConnections
	}
	const none = -1 // in kafka.Limits, 0 stands for the default
	return kafka.Limits{
		MaxRequestBytes: c.MaxRequestBytes, MaxIdle: c.MaxIdle,
		MaxConnections: cmp.Or(c.MaxConnections, none), MaxConnectionsPerIP: cmp.Or(c.MaxConnectionsPerIP, none),
		MaxConnectionsOfIP: s.resolveOverrides(c.MaxConnectionsOfHost), MaxConnectionsOfListener: ofListener,
		AuthenticationTimeout: c.AuthenticationTimeout, MaxSASLBytes: c.MaxSASLBytes, AllowFor: c.AllowFor, DenyFor: c.DenyFor,
		OldClients: clients.Policy{Default: c.LegacyClients, ByID: c.LegacyClientIDs},
	}
}

// resolveOverrides looks up the hosts of max.connections.per.ip.overrides. A failure of DNS must not stop kcoord.
func (s *server) resolveOverrides(ofHost map[string]int) map[netip.Addr]int {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	ofIP := map[netip.Addr]int{}
	for _, host := range slices.Sorted(maps.Keys(ofHost)) {
		addr, err := clienthost.Resolve(ctx, host)
		if err != nil {
			s.log.Warn().Err(err).Str("host", host).Msg("ignoring an unknown host in max.connections.per.ip.overrides: correct it, and send SIGHUP")
			continue
		}
		ofIP[addr.WithZone("")] = ofHost[host]
	}
	return ofIP
}
