package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// settingsGuard implements kafka.SettingsGuard for a sidecar that takes its broker's ports. It computes the settings that the
// brokers would have after a change, and applies the checks that it repeats for the running broker.
//
// A broker accepts changes only for itself, or for all brokers. Of the settings that concern kcoord, only the limits for each
// address can be changed for all.
type settingsGuard struct {
	s       *server
	brokers cluster.Sender
}

func isTLSKey(key string) bool {
	return strings.HasPrefix(key, "ssl.") || strings.Contains(key, ".ssl.")
}

// Guards implements kafka.SettingsGuard.
func (settingsGuard) Guards(c brokersettings.Change) bool {
	return c.ReplacesAll || slices.ContainsFunc(c.Edits, func(e brokersettings.Edit) bool {
		return isTLSKey(e.Key) || config.IsLimitKey(e.Key) || slices.Contains(config.ListenerKeys, e.Key)
	})
}

// Changed implements kafka.SettingsGuard.
func (g settingsGuard) Changed() { g.s.ownBroker.alteredAt.Store(new(time.Now())) }

var errCannotSee = errors.New("its account may not read the broker's settings, so it would not notice the new value: grant it DescribeConfigs on the cluster")

// Admit implements kafka.SettingsGuard.
func (g settingsGuard) Admit(ctx context.Context, c brokersettings.Change) error {
	if err := g.s.ownBroker.ask(ctx, time.Now()); err != nil {
		return fmt.Errorf("it cannot read the broker's settings (%w): repeat the command", err)
	}
	answer := g.s.ownBroker.answer()
	for _, e := range c.Edits {
		if old, isSet := answer.OfBroker[e.Key]; slices.Contains(config.ListenerKeys, e.Key) && e.Op != kmsg.IncrementalAlterConfigOpDelete && (!isSet || old != e.Value) {
			return fmt.Errorf("it has the broker's ports, and cannot follow %s: change server.properties instead, stop the broker, run sudo kcoord init, and start the broker", e.Key)
		}
	}
	for _, l := range g.s.clientListeners {
		if f := l.shared.following.Load(); f != nil {
			if err := admitFor(ctx, l, f, answer, c); err != nil {
				return err
			}
		}
	}
	if _, keys := answer.After(c); !c.IsForCluster || !slices.ContainsFunc(keys, config.IsLimitKey) {
		return nil
	}
	own, _ := g.s.upstream.Cluster()
	return admitForOthers(ctx, g.brokers, g.s.layout.Facts(), own.NodeID, c)
}

// admitFor checks only the parts that a change touches, so that an operator can correct one difference after the other.
func admitFor(ctx context.Context, l *clientListener, f *following, answer brokerAnswer, c brokersettings.Change) error {
	b := config.OwnBroker{File: f.file, Running: answer.Running}
	if err := redirectReload(l, f, b, c); err != nil {
		return err
	}
	var keys []string
	b.Running, keys = b.Running.After(c)
	if slices.ContainsFunc(keys, config.IsLimitKey) {
		if answer.isDenied {
			return errCannotSee
		} else if err := b.CompareLimits(f.listener, true); err != nil {
			return err
		}
	}
	isOwn := func(key string) bool {
		return strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, b.Prefix(l.config)+"ssl.")
	}
	if l.TLS == nil || !slices.ContainsFunc(keys, isOwn) {
		return nil
	}
	wanted := f.config.RunningTLS(f.listener, b)
	if err := b.CompareTLS(f.listenerWith(wanted), true); err != nil {
		return err
	}
	if answer.isDenied && wanted != f.inUse {
		return errCannotSee
	}
	stores, err := openToServe(wanted)
	if err != nil {
		return fmt.Errorf("listener %s cannot use the new settings (%w): %s", l.Name, err, storeAdvice)
	}
	if err := stores.SelfTest(ctx); err != nil {
		return fmt.Errorf("no client could connect to listener %s (%w): choose a key that suits ssl.cipher.suites and ssl.enabled.protocols", l.Name, err)
	}
	return l.checkRenewal(stores)
}

// redirectReload handles Kafka's way to reload a trust store, which is to set its path again. kcoord reloads that file by itself.
// The broker must keep its copy, which also holds kcoord's issuer. So redirectReload puts the copy's path into c.
func redirectReload(l *clientListener, f *following, b config.OwnBroker, c brokersettings.Change) error {
	key := b.TruststoreKey(l.config)
	i := slices.IndexFunc(c.Edits, func(e brokersettings.Edit) bool {
		return e.Key == key && e.Op == kmsg.IncrementalAlterConfigOpSet && strings.TrimSpace(e.Value) == f.inUse.TruststoreLocation
	})
	copied := cmp.Or(b.Running.Static[key], strings.TrimSpace(b.File.Values[key]))
	if i < 0 || !f.inUse.ChecksClients() || copied == "" {
		return nil
	}
	if l.IsForReplication() && isNewer(f.inUse.TruststoreLocation, copied) { // the broker checks the other brokers' certificates with its copy
		return fmt.Errorf("the broker uses a copy of this trust store, which is out of date: run sudo kcoord init, and then set %s=%s", key, copied)
	}
	c.Edits[i].Value = copied
	return nil
}

func isNewer(path, other string) bool {
	a, err := os.Stat(path)
	b, otherErr := os.Stat(other)
	return err == nil && otherErr == nil && a.ModTime().After(b.ModTime())
}

// checkRenewal refuses a certificate that would cut off kcoord's own connections, or the clients. A broker checks a new
// certificate too, but only if its listener on loopback has TLS.
func (l *clientListener) checkRenewal(renewed *ssl.Stores) error {
	host, _, _ := net.SplitHostPort(l.address())
	if l.TLS.Certificate().VerifyHostname(host) == nil && renewed.Certificate().VerifyHostname(host) != nil {
		return fmt.Errorf("the new certificate of listener %s does not name %s: add this host as a subject alternative name", l.Name, host)
	}
	trust, err := ssl.Open(account.ThroughSidecar(l.config.Upstream, l.config).SSL)
	if err != nil {
		return err
	}
	roots := trust.ClientConfig(l.address()).RootCAs
	if err := verifyOwn(renewed.ServerConfig(), roots); err != nil && (l.upstreamTLS != nil || verifyOwn(l.TLS.ServerConfig(), roots) == nil) {
		return fmt.Errorf("it does not trust the new certificate of listener %s (%w): first add its authority to upstream.ssl.truststore.location on all machines", l.Name, err)
	}
	return nil
}

func verifyOwn(server *tls.Config, roots *x509.CertPool) error {
	chain, err := x509.ParseCertificates(slices.Concat(server.Certificates[0].Certificate...))
	if err != nil {
		return err
	}
	return ssl.VerifyChain(chain, roots)
}

// admitForOthers checks a change of the limits for all brokers at the other brokers whose ports a sidecar takes.
func admitForOthers(ctx context.Context, brokers cluster.Sender, facts *sidecars.Facts, own int32, c brokersettings.Change) error {
	if facts == nil {
		return errors.New("it does not know the cluster's brokers yet: repeat the command")
	}
	ctx, cancel := context.WithTimeout(ctx, settingsPatience)
	defer cancel()
	for _, id := range facts.Live {
		shared := facts.Shared[id]
		if id == own || len(shared.Upstreams) == 0 {
			continue
		}
		running, err := brokersettings.ReadRunning(ctx, cluster.Broker(brokers, id), id)
		if err != nil {
			return fmt.Errorf("it cannot read the settings of broker %d (%w): repeat the command", id, err)
		}
		running, _ = running.After(c)
		if err := (config.OwnBroker{Running: running}).CompareLimits(config.Listener{Upstream: config.Upstream{Servers: shared.Upstreams}}, true); err != nil {
			return fmt.Errorf("at broker %d, %w", id, err)
		}
	}
	return nil
}
