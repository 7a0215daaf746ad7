package server

import (
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// reloadInterval is how often kcoord looks for changes of certificates, tokens and passwords.
const reloadInterval = 2 * time.Second

// watchedFiles are files that can change while kcoord runs.
type watchedFiles struct {
	setting    string
	reload     func() (changed bool, err error)
	afterError string // the part of the error message that says what stays in effect after a failed reload
	lastErr    string // the latest error, kept so that it is logged only once

	certificates func() []ssl.Dated // nil if the files have none
}

// watchStores registers the stores of these settings for reloadFiles and for the metrics. Call it only during startup.
func (s *server) watchStores(settings ssl.Settings, reload func() (changed bool, err error), certificates func() []ssl.Dated) {
	s.watched = append(s.watched, &watchedFiles{
		setting: settings.Prefix + "ssl.*", reload: reload, afterError: "their old content stays in use", certificates: certificates,
	})
}

// openStores opens a key store and a trust store, and watches their files. Equal settings share their stores.
func (s *server) openStores(settings ssl.Settings) (*ssl.Stores, error) {
	if stores := s.stores[settings]; stores != nil {
		return stores, nil
	}
	stores, err := ssl.Open(settings)
	if err != nil {
		return nil, usererror.Mark(err)
	}
	if s.stores == nil {
		s.stores = map[ssl.Settings]*ssl.Stores{}
	}
	s.stores[settings] = stores
	s.watchStores(settings, func() (bool, error) {
		changed, err := stores.Reload()
		return changed, s.config.Account.Spelling.Wrap(err)
	}, func() []ssl.Dated {
		if s.awaitsBroker(stores) {
			return nil
		}
		return stores.Dated()
	})
	return stores, nil
}

// awaitsBroker reports whether stores belong to a shared port that has not followed its broker yet. Until then they come from the
// broker's file, which kafka-configs may have overridden.
func (s *server) awaitsBroker(stores *ssl.Stores) bool {
	return slices.ContainsFunc(s.clientListeners, func(l *clientListener) bool {
		return l.TLS == stores && l.shared != nil && l.shared.following.Load() == nil
	})
}

// openIssuer opens the authority that signs certificates on behalf of clients, and watches its files.
func (s *server) openIssuer(up config.Upstream) (*ssl.Issuer, error) {
	issuer, err := ssl.OpenIssuer(up.Issuer, up.IssuedValidity)
	if err != nil {
		return nil, usererror.Mark(err)
	}
	s.watchStores(up.Issuer, issuer.Reload, issuer.Dated)
	return issuer, nil
}

// certificates returns the certificates in use whose expiry makes connections fail. If several stores have the same certificate,
// it names the one that was opened first.
func (s *server) certificates() (all []ssl.Dated) {
	seen := map[string]bool{}
	for _, w := range s.watched {
		if w.certificates == nil {
			continue
		}
		for _, c := range w.certificates() {
			if !seen[string(c.Raw)] {
				seen[string(c.Raw)], all = true, append(all, c)
			}
		}
	}
	return all
}

// reloadFiles reads the watched files that have changed. It returns all problems, but logs each only once.
func (s *server) reloadFiles() (problems []string) {
	for _, w := range s.watched {
		changed, err := w.reload()
		problem := ""
		if err != nil {
			problem = fmt.Sprintf("cannot reload the files of %s, so %s: %s", w.setting, w.afterError, usererror.OneLine(err))
			problems = append(problems, problem)
		}
		switch {
		case err != nil && problem != w.lastErr:
			s.log.Error().Msg(problem)
		case changed:
			s.log.Info().Msgf("reloaded the files of %s", w.setting)
		}
		w.lastErr = problem
	}
	return problems
}
