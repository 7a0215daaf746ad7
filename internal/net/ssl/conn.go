package ssl

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/net/bulk"
)

// These limits bound the memory that clients can take before they have authenticated.
const (
	maxHandshakes     = 256 // how many handshakes one listener runs at a time
	handshakePatience = 2 * time.Second
	// maxHandshakeBytes is twice the size of the largest handshake message that Java accepts.
	maxHandshakeBytes = 64 << 10
	// maxRecordBytes limits the size of the ClientHello. After the handshake, it limits how many bytes a client may send before
	// TLS yields any plain text. The largest TLS record fits within the limit. Without it, crypto/tls would gather up to 256 KiB,
	// and keep that buffer until the connection closes.
	maxRecordBytes = 20 << 10
)

var (
	errOversized = errors.New("the client has sent more than 64 KiB in its TLS handshake, or more than 20 KiB in a message without certificates: check its key store and TLS settings")
	errEvicted   = fmt.Errorf("the TLS handshake took too long while %d others were running", maxHandshakes)
)

// Conn is a TLS connection after its handshake.
type Conn struct {
	*tls.Conn
	socket  *socket
	writing sync.Mutex // held during Write, so that Write's TLS records have been sent when it returns
}

// Accept runs the server's side of the TLS handshake, and gives up when ctx ends. If the handshake fails, Accept closes nc.
func (s *Stores) Accept(ctx context.Context, nc net.Conn) (*Conn, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	place := s.handshakes.Enter(nc.RemoteAddr(), func() { cancel(errEvicted) })
	defer place.Leave()
	place.Wait(ctx)
	sock, cfg := &socket{Conn: nc, limit: maxRecordBytes}, s.ServerConfig()
	configFor := cfg.GetConfigForClient
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		sock.limit = maxHandshakeBytes // the ClientHello has arrived, and the certificates that may follow need more room
		return configFor(hello)
	}
	c, err := s.handshake(ctx, &Conn{Conn: tls.Server(sock, cfg), socket: sock})
	if err != nil && errors.Is(context.Cause(ctx), errEvicted) {
		return nil, errEvicted
	}
	if refused, is := errors.AsType[*tls.CertificateVerificationError](err); is {
		return nil, fmt.Errorf("%w (the certificate is for %.200q)", err, Principal(refused.UnverifiedCertificates[0]))
	}
	sock.received, sock.limit = 0, maxRecordBytes
	return c, err
}

// Connect runs a client's handshake with the key store's certificate, and returns a *Conn. If that fails, it closes nc.
// In TLSv1.3, only the first read shows that the server has refused the certificate.
func (s *Stores) Connect(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
	return s.connect(ctx, nc, s.ClientConfig(addr))
}

// ConnectAs is like Connect, but it presents cert. If cert is nil, it presents no certificate.
func (s *Stores) ConnectAs(ctx context.Context, nc net.Conn, addr string, cert *tls.Certificate) (net.Conn, error) {
	cfg := s.ClientConfig(addr)
	cfg.Certificates = nil
	if cert != nil {
		// Always present the certificate. Setting cfg.Certificates is not enough: if the server does not trust the certificate's
		// issuer, Go then sends no certificate and connects anonymously.
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
	}
	return s.connect(ctx, nc, cfg)
}

func (s *Stores) connect(ctx context.Context, nc net.Conn, cfg *tls.Config) (net.Conn, error) {
	sock := &socket{Conn: nc}
	c, err := s.handshake(ctx, &Conn{Conn: tls.Client(sock, cfg), socket: sock})
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (s *Stores) handshake(ctx context.Context, c *Conn) (*Conn, error) {
	err := c.HandshakeContext(ctx)
	if err == nil {
		return c, nil
	}
	c.NetConn().Close()
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)) && s.settings().TruststoreCertificates != "":
		err = s.settings().errorf("%w: to trust it, add its authority to $truststore.certificates", err)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		err = s.settings().errorf("%w: to trust it, add its authority to $truststore.location", err)
	case errors.As(err, new(x509.HostnameError)):
		err = s.settings().errorf("%w: add the host to the certificate, or set $endpoint.identification.algorithm to an empty value", err)
	case errors.As(err, new(tls.RecordHeaderError)):
		err = fmt.Errorf("%w: use the same security protocol on both sides", err)
	case err.Error() == "local error: tls: bad record MAC": // OpenSSL sends its alert about a bad certificate unencrypted, which causes this error
		err = fmt.Errorf("%w: check that the other side trusts kcoord's certificate for this host name", err)
	}
	return nil, fmt.Errorf("the TLS handshake failed: %w", err)
}

// Close closes the socket at once. tls.Conn.Close would wait five seconds for a peer that does not read.
func (c *Conn) Close() error { return c.socket.Close() }

// Peer returns the verified certificate of the other side, or nil if it has presented none.
func (c *Conn) Peer() *x509.Certificate {
	if chain := c.ConnectionState().PeerCertificates; len(chain) > 0 {
		return chain[0]
	}
	return nil
}

// Read reads plain text.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.socket.received = 0
	}
	return n, err
}

// ReadArrived reads the plain text of the records that have arrived completely, and does not wait for more. It leaves
// errors to the next Read. It must not run concurrently with Read.
func (c *Conn) ReadArrived(b []byte) (n int) {
	c.socket.isPolling = true
	defer func() { c.socket.isPolling = false }()
	for n < len(b) {
		got, err := c.Read(b[n:])
		n += got
		if err != nil {
			break
		}
	}
	return n
}

// Write encrypts and sends b. If a buffer of package bulk is free, it sends many TLS records with one system call. After an
// error, the peer may have received any part of b, and all later writes fail.
func (c *Conn) Write(b []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if len(b) <= maxPlainText {
		return c.Conn.Write(b)
	}
	buf := bulk.Take()
	if buf == nil {
		return c.Conn.Write(b)
	}
	defer buf.Release()
	c.socket.gatherIn(buf[:])
	_, err := c.Conn.Write(b)
	if err = cmp.Or(err, c.socket.flush()); err != nil {
		return 0, err
	}
	return len(b), nil
}
