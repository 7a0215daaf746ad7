package account

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/ssl"
	"github.com/kcoord/kcoord/cmd/internal/config"
)

// Probe asks who responds on an address. It does not log in.
func Probe(ctx context.Context, address string, u config.Upstream) (upstream.Responder, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	nc, err := upstream.Account{}.Dial(ctx, address)
	if err != nil {
		return upstream.Responder{}, err
	}
	defer nc.Close()
	if u.Protocol.HasTLS() {
		stores, err := ssl.Open(u.SSL)
		if err != nil {
			return upstream.Responder{}, err
		}
		// The certificate need not name the address on which kcoord listens. No secret is sent.
		unverified := stores.ClientConfig(address)
		unverified.InsecureSkipVerify, unverified.VerifyConnection = true, nil
		nc = tls.Client(nc, unverified)
	}
	return upstream.Identify(ctx, nc)
}
