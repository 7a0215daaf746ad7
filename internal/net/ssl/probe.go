package ssl

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
)

// Probe runs a usual client's handshake with the listener that has these stores, at the other end of nc. It closes nc.
//
// Probe trusts any certificate, and sends no secret. It has no certificate of its own, so it hangs up if the listener asks for
// one. That counts as success, because the listener has then chosen a suite and sent its own certificate.
func (s *Stores) Probe(ctx context.Context, nc net.Conn) error {
	return s.current.Load().probe(ctx, nc, tls.VersionTLS13)
}

var errAskedForCertificate = errors.New("the listener asks for a certificate")

func (c *content) probe(ctx context.Context, nc net.Conn, maxVersion uint16) error {
	defer nc.Close()
	var suites []uint16 // all that a listener may list, whatever Go offers by default
	for _, suite := range tls.CipherSuites() {
		suites = append(suites, suite.ID)
	}
	err := tls.Client(nc, &tls.Config{
		MaxVersion: maxVersion, CipherSuites: suites, InsecureSkipVerify: true,
		VerifyConnection: c.checkSuite, // in TLSv1.3, the listener's own refusal would arrive only after the handshake
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			_ = nc.Close() // before Go sends an alert, which the listener would log as a failed login
			return nil, errAskedForCertificate
		},
	}).HandshakeContext(ctx)
	if errors.Is(err, errAskedForCertificate) {
		return nil
	}
	return err
}

// SelfTest runs Probe in memory against a listener with these stores. An error means that usual clients cannot connect.
func (s *Stores) SelfTest(ctx context.Context) error { return s.selfTest(ctx, tls.VersionTLS13) }

func (s *Stores) selfTest(ctx context.Context, maxVersion uint16) error {
	client, server := net.Pipe()
	accepted := make(chan error, 1)
	go func() {
		_, err := s.Accept(ctx, server)
		accepted <- err
	}()
	err := s.current.Load().probe(ctx, readAhead{client, bufio.NewReaderSize(client, 1<<20)}, maxVersion)
	refusal := <-accepted
	_ = server.Close()
	if op, is := errors.AsType[*net.OpError](err); is && op.Op == "remote error" { // the alert says less than the listener's error
		return refusal
	}
	return err
}

// readAhead takes each write of the listener from a pipe at once. A pipe has no buffer, so both sides would otherwise block if
// the client sent an alert in the middle of such a write.
type readAhead struct {
	net.Conn
	buffered io.Reader
}

func (r readAhead) Read(b []byte) (int, error) { return r.buffered.Read(b) }
