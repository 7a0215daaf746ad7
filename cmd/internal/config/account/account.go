// Package account turns settings into the account with which the server and the commands connect to brokers.
package account

import (
	"cmp"
	"context"
	"net"
	"slices"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/cluster/login"
	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// Open returns the account for one listener of the brokers. The argument openStores is ssl.Open, or a variant of it that also
// reloads the stores.
func Open(u config.Upstream, openStores func(ssl.Settings) (*ssl.Stores, error)) (a upstream.Account, err error) {
	a.SpellKeys = u.Spelling.Text
	if a.TLS, err = handshake(u, openStores); err != nil {
		return a, err
	}
	if l := u.Shared; l != nil {
		a.Shared = &upstream.SharedPort{Upstream: u.Servers[0], Listen: l.Listen, Advertised: cmp.Or(l.Advertise, l.Listen)}
		u.BrokerAddresses = append(slices.Clip(u.BrokerAddresses), l.Listen)
		if a.Shared.TLS, err = handshake(ThroughSidecar(u, *l), openStores); err != nil {
			return a, err
		}
	}
	if a.Guard, err = guard(u); err != nil {
		return a, err
	}
	if u.Protocol.HasSASL() {
		if a.SASL, err = login.Mechanism(u.SASL); err != nil {
			return a, usererror.Mark(u.Spelling.Wrap(err))
		}
	}
	return a, nil
}

func handshake(u config.Upstream, openStores func(ssl.Settings) (*ssl.Stores, error)) (upstream.Handshake, error) {
	if !u.Protocol.HasTLS() {
		return nil, nil
	}
	stores, err := openStores(u.SSL)
	if err != nil {
		return nil, usererror.Mark(u.Spelling.Wrap(err))
	}
	return func(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
		secured, err := stores.Connect(ctx, nc, addr)
		return secured, u.Spelling.Wrap(err)
	}, nil
}

// guard returns the check that the broker's sockets belong to the user in sidecar.broker.user. The result is the zero value if
// that setting is empty.
func guard(u config.Upstream) (g upstream.Guard, err error) {
	if u.BrokerUser == "" {
		return g, nil
	}
	if !localuser.IsSupported {
		return g, usererror.Errorf("sidecar.broker.user works only on Linux: remove it, and give the sidecar a port of its own")
	}
	if g.User, err = localuser.Find(u.BrokerUser); err != nil {
		return g, usererror.Errorf("sidecar.broker.user: %w: correct the name, or use the number that id -u prints for it", err)
	}
	g.Addresses = u.BrokerAddresses
	return g, nil
}

// SharedListener returns the kcoord listener that forwards its clients to the same broker addresses as kcoord's own account uses.
// It returns false if there is none.
func SharedListener(c config.Config) (config.Listener, bool) {
	for _, l := range c.Listeners {
		if slices.Equal(l.Upstream.Servers, c.Account.Servers) {
			return l, true
		}
	}
	return config.Listener{}, false
}

// ThroughSidecar adapts the account's settings u for connecting to another sidecar or gateway. l is this node's listener, which
// has the same settings on all nodes. An account without a trust store uses that of l, as Kafka's brokers do among themselves.
// The same goes for the key store, if l requires client certificates.
func ThroughSidecar(u config.Upstream, l config.Listener) config.Upstream {
	u.Protocol, u.Shared = l.Protocol, nil
	to, from := &u.SSL, l.SSL
	if !to.HasTruststore() {
		to.TruststoreType, to.TruststoreLocation = from.TruststoreType, from.TruststoreLocation
		to.TruststorePassword, to.TruststoreCertificates = from.TruststorePassword, from.TruststoreCertificates
	}
	if !to.HasKeystore() && from.ClientAuth == ssl.ClientAuthRequired {
		to.KeystoreType, to.KeystoreLocation, to.KeystorePassword = from.KeystoreType, from.KeystoreLocation, from.KeystorePassword
		to.KeystoreKey, to.KeystoreCertificateChain = from.KeystoreKey, from.KeystoreCertificateChain
		to.KeyLocation, to.KeyPassword = from.KeyLocation, from.KeyPassword
	}
	return u
}
