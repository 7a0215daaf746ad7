package account

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// Probe connects to an address and identifies the server there. It does not log in.
func Probe(ctx context.Context, address string, u config.Upstream) (_ upstream.Responder, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var a upstream.Account
	if a.Guard, err = guard(u); err != nil {
		return upstream.Responder{}, err
	}
	if u.Protocol.HasTLS() {
		// Skip verification, because a valid certificate may not name the probed address. That is safe, because the probe sends
		// no secret.
		if a.TLS, err = Unverified(u.SSL, ssl.Open); err != nil {
			return upstream.Responder{}, err
		}
	}
	nc, err := a.Dial(ctx, address)
	if err != nil {
		return upstream.Responder{}, err
	}
	defer nc.Close()
	return upstream.Identify(ctx, nc)
}

// Unverified returns a handshake that accepts any certificate. Its connections are of the type *tls.Conn.
func Unverified(settings ssl.Settings, openStores func(ssl.Settings) (*ssl.Stores, error)) (upstream.Handshake, error) {
	stores, err := openStores(settings)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, nc net.Conn, address string) (net.Conn, error) {
		unverified := stores.ClientConfig(address)
		unverified.InsecureSkipVerify, unverified.VerifyConnection = true, nil
		secured := tls.Client(nc, unverified)
		return secured, secured.HandshakeContext(ctx)
	}, nil
}
