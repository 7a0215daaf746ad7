package server

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/clients"
	"github.com/kcoord/kcoord/internal/net/clienthost"
)

// requestReload asks the goroutine of Run to reload the settings, and waits for the outcome.
func (s *server) requestReload(ctx context.Context) (*adminpb.ReloadSettingsResponse, error) {
	answer := make(chan *adminpb.ReloadSettingsResponse, 1)
	select {
	case s.reloads <- answer:
		return <-answer, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// reload applies the settings that can change while kcoord runs. If a setting is invalid, nothing changes. reload returns the
// outcome and logs it. The log lines begin with cause, which says what has triggered the reload.
func (s *server) reload(cause string) *adminpb.ReloadSettingsResponse {
	s.systemd.reloading()
	defer s.systemd.ready()
	outcome := &adminpb.ReloadSettingsResponse{Errors: s.reloadFiles()}
	previous := s.currentConfig()
	current, changes, err := s.loadAgain(previous)
	if err != nil {
		problem := "no setting was changed: " + usererror.OneLine(err)
		s.log.Error().Msgf("%s: %s", cause, problem)
		outcome.Errors = append(outcome.Errors, problem)
		return outcome
	}
	s.setConfig(current)
	s.applyLimits()
	s.brokerSettings.Wake()
	s.lags.SetRules(current.LagRules)
	s.upstream.Configure(current.TopicsRefresh, current.TopicsMaxAge)
	if node := s.nodes.open.Load(); node != nil {
		node.LeaveToBroker(current.BrokerGroups, current.BrokerTxns)
		node.ConfigureHistory(s.historyConfig(current))
		node.ConfigureMirror(mirrorConfig(current.Mirror))
	}
	if s.quorum != nil {
		s.quorum.port.SetNodes(current.Quorum.NodePrincipals)
		s.quorum.replica.SetBootstrap(current.Quorum.BootstrapServers)
	}
	// Use the more verbose of the old and the new log level for now, so that a change of the level is logged if either level
	// allows it.
	zerolog.SetGlobalLevel(min(logLevel(previous), logLevel(current)))
	for _, c := range changes {
		outcome.Changes = append(outcome.Changes, changeMessage(c))
		if c.Effective {
			s.log.Info().Msgf("%s: %s", cause, c)
		} else {
			s.log.Warn().Msgf("%s: %s", cause, c)
		}
	}
	for _, warning := range current.Warnings {
		if !slices.Contains(previous.Warnings, warning) {
			s.log.Warn().Msgf("%s: %s", cause, warning)
		}
		outcome.Warnings = append(outcome.Warnings, validUTF8(warning))
	}
	if len(changes) == 0 {
		s.log.Info().Msgf("%s: the settings are the same as before", cause)
	}
	zerolog.SetGlobalLevel(logLevel(current))
	s.logDifferences()
	for _, d := range s.differences {
		if d.IsStricter {
			outcome.Warnings = append(outcome.Warnings, d.Text)
		}
	}
	return outcome
}

func (s *server) setConfig(c config.Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = c.Follow(s.brokers)
}

// loadAgain returns the settings after a reload, and passes new passwords to the logins.
func (s *server) loadAgain(previous config.Config) (config.Config, []config.Change, error) {
	next, err := s.load()
	if err != nil {
		return previous, nil, err
	}
	current, changes := previous.Reload(next)
	return current, changes, s.logins.update(previous, current)
}

func changeMessage(c config.Change) *adminpb.SettingChange {
	m := &adminpb.SettingChange{Key: c.Key, Source: validUTF8(c.Source), NeedsRestart: !c.Effective}
	if !c.Followed {
		m.OldValue = new(validUTF8(c.Old))
	}
	if !c.Follows {
		m.NewValue = new(validUTF8(c.New))
	}
	return m
}

// validUTF8 replaces invalid UTF-8, so that gRPC can send the text. The text may contain a path in another encoding.
func validUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// applyLimits applies the current values of the settings that kcoord can adopt from the brokers.
func (s *server) applyLimits() {
	c := s.currentConfig()
	if s.kafka != nil {
		s.kafka.Limit(s.kafkaLimits(c))
	}
	s.upstream.ConfigureGroups(c.Group.Consumer.Settings, c.MinConsumerSettings, c.MaxConsumerSettings)
	if node := s.nodes.open.Load(); node != nil {
		node.Configure(c.Group)
		node.LimitTxns(c.Txn.MaxTimeout, c.Txn.Expiration)
	}
}

// watchBrokerSettings keeps reading the settings of the brokers until the shutdown.
func (s *server) watchBrokerSettings() {
	ctx, cancel := context.WithCancel(context.Background())
	sender, disconnect := s.upstream.Sender()
	go s.brokerSettings.Run(ctx, sender)
	s.onClose(func(context.Context) error { cancel(); disconnect(); return nil })
}

// awaitBrokerSettings waits briefly for the first attempt to read the settings. Otherwise the first clients could
// exceed limits that apply a moment later.
func (s *server) awaitBrokerSettings() {
	select {
	case b := <-s.brokerSettings.Updates():
		s.followBrokers(config.Brokers(b))
	case <-time.After(time.Second):
	}
}

func (s *server) followBrokers(b config.Brokers) {
	s.mu.Lock()
	s.brokers, s.current = b, s.current.Follow(b)
	s.mu.Unlock()
	s.followVerification()
	s.applyLimits()
	s.logDifferences()
}

// logDifferences logs the differences from the brokers' settings that have begun, changed or ended.
func (s *server) logDifferences() {
	before, current := s.differences, s.current.FollowLimits(s.ownBroker.answer().Running)
	if !s.config.WatchesOnly { // these settings matter only for clients, and watch-only mode has none
		s.differences = slices.Concat(current.Differences(s.brokers), current.HiddenRetention(s.brokers))
	}
	for _, d := range s.differences {
		switch {
		case slices.Contains(before, d):
		case d.IsStricter, d.IsHidden:
			s.log.Warn().Msg(d.Text)
		default:
			s.log.Info().Msg(d.Text)
		}
	}
	for _, old := range before {
		if slices.ContainsFunc(s.differences, func(d config.Difference) bool { return d.Key == old.Key }) {
			continue
		}
		if x, _ := current.Explain(old.Key); old.IsHidden { // Explain fails only for an unknown key
			s.log.Info().Msgf("kcoord now uses %s=%s", old.Key, x.Value)
		} else {
			s.log.Info().Msgf("kcoord uses %s=%s, like the brokers", old.Key, x.Value)
		}
	}
}

// configAndBrokers returns kcoord's current settings, and the brokers' settings from which some of them are taken.
func (s *server) configAndBrokers() (config.Config, config.Brokers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current, s.brokers
}

func (s *server) kafkaLimits(c config.Config) kafka.Limits {
	c = c.FollowLimits(s.ownBroker.answer().Running)
	ofListener := map[string]int{}
	for _, l := range c.Listeners {
		ofListener[l.Name] = l.MaxConnections
	}
	const none = -1 // no limit; in kafka.Limits, 0 would select the default
	return kafka.Limits{
		MaxRequestBytes: c.MaxRequestBytes, MaxIdle: c.MaxIdle, BrokerMaxIdle: c.BrokerMaxIdle,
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
			s.log.Warn().Err(err).Str("host", host).Msg("ignoring an unknown host in max.connections.per.ip.overrides: correct it, and run kcoord config reload")
			continue
		}
		ofIP[addr.WithZone("")] = ofHost[host]
	}
	return ofIP
}

func mirrorConfig(c config.Mirror) coordinator.MirrorConfig {
	return coordinator.MirrorConfig{Enabled: c.Enabled, Interval: c.Interval, Rate: c.Rate}
}
