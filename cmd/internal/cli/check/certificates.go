package check

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"net"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/text/table"
)

// expiryNotice is how long before its expiry a certificate causes a warning.
const expiryNotice = 14 * 24 * time.Hour

// certificatesPage says how to find the clients that Kafka admits and kcoord refuses.
const certificatesPage = "https://github.com/kcoord/kcoord/blob/main/docs/operate/security.md#find-the-clients-that-kcoord-would-refuse"

// keystores checks the key stores that are not a listener's.
func (c *checker) keystores(context.Context) {
	c.openKeystore(c.config.AdminSSL, Fail)
	c.openKeystore(c.config.Quorum.SSL, Fail)
	if c.config.Account.Protocol.HasTLS() {
		c.openKeystore(c.config.Account.SSL, Fail)
	}
	for _, l := range c.config.Listeners {
		if l.Upstream.Protocol.HasTLS() {
			c.openKeystore(l.Upstream.SSL, Fail)
			c.openKeystore(l.Upstream.Issuer, Fail)
		}
	}
}

// listenersTLS checks each listener's stores, and that it completes a handshake.
func (c *checker) listenersTLS(ctx context.Context) {
	expired := Fail
	if c.config.TakesPort && !c.followsBroker { // the broker may have a newer store from kafka-configs
		expired = Warn
	}
	for _, l := range c.config.Listeners {
		if l.Protocol.HasTLS() {
			if stores := c.openKeystore(l.SSL, expired); stores != nil {
				c.handshake(ctx, l, stores)
			}
		}
	}
}

// openKeystore checks that the stores can be read, and that their certificates are valid. It returns nil without a key store, or
// if the stores cannot be read. The argument expired is the severity of an expired certificate.
func (c *checker) openKeystore(settings ssl.Settings, expired Level) *ssl.Stores {
	if !settings.HasKeystore() {
		return nil
	}
	stores, err := ssl.Open(settings)
	if err != nil {
		c.add(Fail, "%v.", c.config.Account.Spelling.Wrap(err))
		return nil
	}
	for i, cert := range stores.Dated() {
		if !slices.ContainsFunc(c.certificates, cert.Equal) {
			c.certificates = append(c.certificates, cert.Certificate)
			c.validity(cert, i == 0, expired)
		}
	}
	return stores
}

// handshake tries a listener's settings in memory, so it also works while the broker still has the port.
func (c *checker) handshake(ctx context.Context, l config.Listener, stores *ssl.Stores) {
	if err := stores.SelfTest(ctx); err != nil {
		c.add(Fail, "No client can connect to listener %s (%v). Check that its ssl.cipher.suites and ssl.enabled.protocols suit the key in its ssl.keystore.", l.Name, err)
		return
	}
	for _, difference := range stores.Differences(ctx) {
		c.add(Warn, "Listener %s %s. See %s", l.Name, table.Plain(difference), certificatesPage)
	}
}

// validity checks the dates of a store's own certificate, or of an authority. An authority causes at most a warning, because
// the peers may ignore its dates, or trust a renewed one.
func (c *checker) validity(cert ssl.Dated, isOwn bool, expired Level) {
	store := c.config.Account.Spelling.Text(cert.Store)
	if !isOwn {
		if time.Until(cert.NotAfter) < expiryNotice {
			c.add(Warn, "An authority in %s (%s) is valid only until %s. Replace it, or remove it if it is no longer used.", store, cert.Subject, cert.NotAfter.UTC().Format(time.DateOnly))
		}
		return
	}
	switch left, end := time.Until(cert.NotAfter), cert.NotAfter.UTC().Format(time.DateOnly); {
	case left <= 0:
		c.add(expired, "The certificate in %s (%s) expired on %s. Replace it.", store, cert.Subject, end)
	case time.Now().Before(cert.NotBefore):
		c.add(Fail, "The certificate in %s (%s) is not valid before %s. Check the clock.", store, cert.Subject, cert.NotBefore.UTC().Format(time.RFC3339))
	case left < expiryNotice:
		c.add(Warn, "The certificate in %s (%s) expires on %s. Replace it in time; kcoord needs no restart.", store, cert.Subject, end)
	default:
		c.add(OK, "The certificate in %s (%s) is valid until %s.", store, cert.Subject, end)
	}
}

// clientCertificates connects to the broker as kcoord would for a client: with an issued certificate, or without any.
func (c *checker) clientCertificates(ctx context.Context, l config.Listener, addr string, a upstream.Account) {
	var cert *tls.Certificate
	stores, err := ssl.Open(l.Upstream.SSL)
	if err == nil && l.Protocol.HasTLS() && l.SSL.ChecksClients() && l.Upstream.Issuer.HasKeystore() {
		cert, err = issueSample(l.Upstream, stores.Certificate())
	}
	if err != nil {
		c.add(Fail, "%v.", err)
		return
	}
	if c.hasNotMoved(l) { // skip the test connection: the broker trusts kcoord's issuer only once it listens at the upstream address
		return
	}
	a.TLS = func(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
		return stores.ConnectAs(ctx, nc, addr, cert)
	}
	conn, err := upstream.Connect(ctx, addr, a)
	if err == nil {
		defer conn.Close()
	}
	switch {
	case cert == nil && err != nil:
		c.add(Fail, "The broker on %s refuses connections without a certificate, so the clients of listener %s cannot connect. Give this listener TLS, ssl.client.auth=required and upstream.issuer.ssl.keystore.location.", addr, l.Name)
	case cert == nil:
	case err != nil:
		c.add(Fail, "The broker on %s refuses the certificates that kcoord issues for the clients of listener %s. Add the issuer (%s) to the trust store of the broker's listener.", addr, l.Name, cert.Leaf.Issuer)
	case principalOf(conn) == ssl.Anonymous:
		c.add(Fail, "The broker on %s ignores client certificates, so all clients of listener %s would be %s. Set ssl.client.auth=required for the broker's listener.", addr, l.Name, ssl.Anonymous)
	default:
		c.add(OK, "The broker on %s accepts the certificates that kcoord issues for the clients of listener %s.", addr, l.Name)
	}
}

// issueSample issues a test certificate that resembles the certificate of kcoord's account. It copies the subject, because the
// broker's principal mapping rules may refuse other subjects. The argument own is the account's certificate, or nil.
func issueSample(u config.Upstream, own *x509.Certificate) (*tls.Certificate, error) {
	issuer, err := ssl.OpenIssuer(u.Issuer, u.IssuedValidity)
	if err != nil {
		return nil, err
	}
	if own == nil {
		own = &x509.Certificate{NotAfter: time.Now().Add(time.Hour)}
		if own.RawSubject, err = asn1.Marshal(pkix.Name{CommonName: "kcoord-check"}.ToRDNSequence()); err != nil {
			return nil, err
		}
	}
	return issuer.Issue(own)
}
