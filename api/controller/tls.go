package controller

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
)

// TLSFiles names the PEM files for mutual TLS.
type TLSFiles struct {
	Keystore   string // the node's certificate chain
	Key        string // the private key; "" if it is in Keystore
	Truststore string // the certificate authorities
}

// tlsRecord is the start of a TLS handshake.
var tlsRecord = []byte{0x16, 0x03}

var errNeedsTLS = errors.New("a quorum needs mutual TLS unless it is on loopback: set quorum.ssl.keystore.location and quorum.ssl.truststore.location")

// checkAddress allows only loopback addresses without TLS. It gets the address after the host's name was resolved.
func (p *Port) checkAddress(_, address string, _ syscall.RawConn) error {
	if at, err := netip.ParseAddrPort(address); p.tls.Load() == nil && (err != nil || !at.Addr().IsLoopback()) {
		return errNeedsTLS
	}
	return nil
}

// ReloadTLS reads the TLS files for new connections. After an error, the port keeps its certificates.
func (p *Port) ReloadTLS() error {
	f := p.files
	if f == (TLSFiles{}) {
		return nil
	}
	own, err := tls.LoadX509KeyPair(f.Keystore, cmp.Or(f.Key, f.Keystore))
	if err != nil {
		return fmt.Errorf("quorum.ssl.keystore.location %s: %w: kcoord needs a certificate and its unencrypted key in PEM format", f.Keystore, err)
	}
	authorities, err := os.ReadFile(f.Truststore)
	if err != nil {
		return fmt.Errorf("quorum.ssl.truststore.location: %w", err)
	}
	trusted := x509.NewCertPool()
	if !trusted.AppendCertsFromPEM(authorities) {
		return fmt.Errorf("quorum.ssl.truststore.location %s contains no certificate in PEM format", f.Truststore)
	}
	p.tls.Store(&tls.Config{
		Certificates: []tls.Certificate{own}, RootCAs: trusted, ClientCAs: trusted, ClientAuth: tls.RequireAndVerifyClientCert,
		MinVersion: tls.VersionTLS12, SessionTicketsDisabled: true,
	})
	return nil
}

// handshake authenticates both sides of a connection. If that fails, it closes the connection.
func handshake(ctx context.Context, conn *tls.Conn) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		conn.NetConn().Close()
		return nil, fmt.Errorf("the TLS handshake failed: %w", err)
	}
	return tlsConn{conn}, nil
}

// tlsConn is a TLS connection whose Close never blocks. tls.Conn.Close waits five seconds for a paused node.
type tlsConn struct{ *tls.Conn }

func (c tlsConn) Close() error { return c.NetConn().Close() }
