//go:build kafka

package securitytest

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// protocols has the security protocol of each listener. kcoord's listeners have the same names as the brokers'.
var protocols = map[string]string{
	"CLIENT": "SASL_PLAINTEXT", "REAUTH": "SASL_PLAINTEXT", "SECURE": "SASL_SSL", "TLS": "SSL",
	"SIDECARTLS": "SSL",
	"SIDECAR":    "SASL_SSL", // TLS ends at kcoord
}

// identity says who a client is, and how it proves that. Without a mechanism it shows the user's certificate.
type identity struct{ listener, mechanism, user, password string }

var (
	withPlain       = identity{listener: "CLIENT", mechanism: "PLAIN"}.as("alice")
	withSCRAM       = identity{listener: "CLIENT", mechanism: "SCRAM-SHA-512"}.as("alice")
	withOAuth       = identity{listener: "CLIENT", mechanism: "OAUTHBEARER"}.as("alice")
	withCertificate = identity{listener: "TLS"}.as("alice")
)

func (i identity) as(user string) identity {
	i.user, i.password = user, user
	return i
}

func (i identity) on(listener string) identity {
	i.listener = listener
	return i
}

func (i identity) String() string { return i.listener + "-" + cmp.Or(i.mechanism, "certificate") }

// token returns an unsigned JSON web token, which Kafka's default validator accepts.
func (i identity) token() string {
	now, encode := time.Now().Unix(), base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":%q,"iat":%d,"exp":%d}`, i.user, now-60, now+3600)) + "."
}

func (i identity) sasl() sasl.Mechanism {
	switch i.mechanism {
	case "PLAIN":
		return plain.Auth{User: i.user, Pass: i.password}.AsMechanism()
	case "OAUTHBEARER":
		return oauth.Auth{Token: i.token()}.AsMechanism()
	default:
		return scram.Auth{User: i.user, Pass: i.password}.AsSha512Mechanism()
	}
}

// tls returns nil if the listener has no TLS.
func (i identity) tls() *tls.Config {
	if !strings.HasSuffix(protocols[i.listener], "SSL") {
		return nil
	}
	config := &tls.Config{ServerName: "127.0.0.1", RootCAs: x509.NewCertPool()}
	authority, _ := os.ReadFile(rig.SecuredFile("ca.crt")) // without it the handshake fails
	config.RootCAs.AppendCertsFromPEM(authority)
	if i.mechanism == "" {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, err := tls.LoadX509KeyPair(rig.SecuredFile(i.user+".crt"), rig.SecuredFile(i.user+".pem"))
			return &pair, err
		}
	}
	return config
}

// open connects to a broker or to kcoord, but does not use SASL yet.
func (i identity) open(at addresses) (*rawclient.Conn, error) {
	nc, err := dialRetriably(context.Background(), at[i.listener], i.tls())
	if err != nil {
		return nil, err
	}
	return rawclient.New(nc), nil
}

// connect returns an authenticated connection to a broker or to kcoord.
func (i identity) connect(t *testing.T, at addresses) *rawclient.Conn {
	t.Helper()
	c, err := i.open(at)
	rig.Check(t, err)
	t.Cleanup(func() { c.Close() })
	rig.Check(t, i.authenticate(c))
	return c
}

// try authenticates a new connection, and closes it.
func (i identity) try(at addresses) error {
	c, err := i.open(at)
	if err != nil {
		return err
	}
	defer c.Close()
	return i.authenticate(c)
}

// authenticate runs the SASL exchange, if the identity has a mechanism. It can also re-authenticate.
func (i identity) authenticate(c *rawclient.Conn) error {
	if i.mechanism == "" {
		return nil
	}
	offer, err := rawclient.Do(c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: i.mechanism}, new(kmsg.SASLHandshakeResponse))
	if err = cmp.Or(err, kerr.ErrorForCode(offer.ErrorCode)); err != nil {
		return err
	}
	session, token, err := i.sasl().Authenticate(context.Background(), "")
	for isDone := false; err == nil && !isDone; {
		resp := new(kmsg.SASLAuthenticateResponse)
		if _, err := rawclient.Do(c, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: token}, resp); err != nil {
			return err
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return fmt.Errorf("%w %s", err, *cmp.Or(resp.ErrorMessage, new("")))
		}
		isDone, token, err = session.Challenge(resp.SASLAuthBytes)
	}
	return err
}

// options returns franz-go's options for this identity.
func (i identity) options(seeds ...string) []kgo.Opt {
	options := patientOptions(i.tls(), seeds...)
	if i.mechanism != "" {
		options = append(options, kgo.SASL(i.sasl()))
	}
	return options
}

// client returns a franz-go client of a broker or of kcoord.
func (i identity) client(t *testing.T, at addresses, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(i.options(at[i.listener]), more...)...)
	rig.Check(t, err)
	t.Cleanup(cl.Close)
	return cl
}

// patientOptions make franz-go retry quickly, and for a long time.
func patientOptions(config *tls.Config, seeds ...string) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(100 * time.Millisecond), kgo.FetchMaxWait(200 * time.Millisecond),
		kgo.AlwaysRetryEOF(), kgo.RetryTimeout(waitLimit), kgo.RequestRetries(1200), kgo.DisableClientMetrics(),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
			return dialRetriably(ctx, address, config)
		}),
	}
}

// dialRetriably reports a refused connection as a timeout. Otherwise franz-go gives up if it picks a dead node twice.
func dialRetriably(ctx context.Context, address string, config *tls.Config) (net.Conn, error) {
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if op, ok := errors.AsType[*net.OpError](err); ok && ctx.Err() == nil {
		op.Err = os.ErrDeadlineExceeded
	}
	if err == nil && config != nil {
		nc = tls.Client(nc, config)
	}
	return nc, err
}
