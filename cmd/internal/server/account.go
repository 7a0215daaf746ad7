package server

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/internal/cluster/login"
)

// logins maps the name of a listener to the SASL login of kcoord's account there. The name "" stands for the settings without a
// listener's prefix. Entries are added only during startup.
type logins map[string]*upstream.Login

// upstreamOf returns the upstream settings of the listener with this name. If there is no such listener, it returns the settings
// of kcoord's account.
func upstreamOf(c config.Config, listener string) config.Upstream {
	if i := slices.IndexFunc(c.Listeners, func(l config.Listener) bool { return l.Name == listener }); i >= 0 {
		return c.Listeners[i].Upstream
	}
	return c.Account
}

// openAccount returns kcoord's own identity at the upstream of a listener.
func (s *server) openAccount(listener string) (upstream.Account, error) {
	a, err := account.Open(upstreamOf(s.config, listener), s.openStores)
	if a.SASL != nil {
		a.SASL = s.keepLogin(listener, a.SASL)
	}
	return a, err
}

// openLogin is like openAccount, but returns only the login.
func (s *server) openLogin(listener string) (sasl.Mechanism, error) {
	m, err := login.Mechanism(upstreamOf(s.config, listener).SASL)
	if err != nil {
		return nil, err
	}
	return s.keepLogin(listener, m), nil
}

// keepLogin returns the login of a listener. If the listener has none yet, keepLogin creates one with the mechanism m.
func (s *server) keepLogin(listener string, m sasl.Mechanism) *upstream.Login {
	if s.logins == nil {
		s.logins = logins{}
		s.watched = append(s.watched, &watchedFiles{setting: "upstream.sasl.*", reload: s.reloadSecrets, afterError: "the account keeps its previous secret"})
	}
	if s.logins[listener] == nil {
		log := s.log
		if listener != "" {
			log = log.With().Str("listener", listener).Logger()
		}
		s.logins[listener] = upstream.NewLogin(m, log)
	}
	return s.logins[listener]
}

// reloadSecrets applies the account's secrets if their files have changed, as when Kubernetes renews a Secret. Other changes of
// the settings wait for a reload.
func (s *server) reloadSecrets() (changed bool, _ error) {
	previous := s.currentConfig()
	if !previous.HasStaleSecrets() {
		return false, nil
	}
	next, err := s.load()
	if err != nil {
		return false, err
	}
	current, changed, err := previous.ReloadSecrets(next)
	if err != nil {
		return false, err
	}
	if err := s.logins.update(previous, current); err != nil {
		return false, err
	}
	s.setConfig(current)
	return changed, nil
}

// update applies the secrets that have changed. After an error, it has applied none.
func (all logins) update(previous, current config.Config) error {
	changed := map[string]sasl.Mechanism{}
	for _, listener := range slices.Sorted(maps.Keys(all)) {
		u := upstreamOf(current, listener)
		if u.SASL == upstreamOf(previous, listener).SASL {
			continue
		}
		m, err := login.Mechanism(u.SASL)
		if err != nil {
			return u.Spelling.Wrap(err)
		}
		changed[listener] = m
	}
	for listener, m := range changed {
		all[listener].Replace(m)
	}
	return nil
}
