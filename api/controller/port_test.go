package controller

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open serves a port whose replica echoes all bytes. It also returns the listener of the service Admin.
func open(t *testing.T, files TLSFiles) (*Port, net.Listener) {
	p, err := Listen(Options{Address: "127.0.0.1:0", TLS: files, Log: zerolog.Nop()})
	check(t, err)
	admin, served := p.Listener(Admin), make(chan error)
	go func() { served <- p.Serve("cluster", &fakeReplica{}) }()
	t.Cleanup(func() { check(t, errors.Join(p.Close(), <-served)) })
	return p, admin
}

// echo sends a byte to the replica at an address, and waits for it to return.
func echo(t *testing.T, from *Port, address string) error {
	conn, err := from.Dial(t.Context(), address, Raft)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, _ = conn.Write([]byte{1}) // an error fails the read too
	_, err = conn.Read(make([]byte, 1))
	return err
}

// send opens a connection without TLS and writes to it.
func send(t *testing.T, p *Port, data string) net.Conn {
	conn, err := net.Dial("tcp", p.Addr().String())
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	_, err = io.WriteString(conn, data)
	check(t, err)
	return conn
}

// certificate writes a self-signed certificate for 127.0.0.1, and returns files that trust only this certificate.
func certificate(t *testing.T) TLSFiles {
	public, private, err := ed25519.GenerateKey(nil)
	check(t, err)
	template := &x509.Certificate{NotAfter: time.Now().AddDate(1, 0, 0), IPAddresses: []net.IP{{127, 0, 0, 1}}}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	check(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	check(t, err)
	file := filepath.Join(t.TempDir(), "node.pem")
	text := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})...)
	check(t, os.WriteFile(file, text, 0o600))
	return TLSFiles{Keystore: file, Truststore: file}
}

func TestServices(t *testing.T) {
	for _, files := range []TLSFiles{{}, certificate(t)} {
		p, admin := open(t, files)
		check(t, echo(t, p, p.Addr().String()))
		out, err := p.Dial(t.Context(), p.Addr().String(), Admin)
		check(t, err)
		_, err = io.WriteString(out, "call")
		check(t, errors.Join(err, out.Close()))
		in, err := admin.Accept()
		check(t, err)
		if got, err := io.ReadAll(in); string(got) != "call" {
			t.Errorf("the service got %q, %v", got, err)
		}
		check(t, errors.Join(in.Close(), p.Close()))
		if _, err := admin.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after Close: %v", err)
		}
	}
}

func TestOnlyLoopbackWithoutTLS(t *testing.T) {
	for _, address := range []string{":0", "0.0.0.0:0", "192.0.2.1:0"} {
		if _, err := Listen(Options{Address: address}); !errors.Is(err, errNeedsTLS) {
			t.Errorf("listening on %s: %v", address, err)
		}
	}
	p, _ := open(t, TLSFiles{})
	if err := echo(t, p, "192.0.2.1:1"); !errors.Is(err, errNeedsTLS) {
		t.Errorf("connecting: %v", err)
	}
}

func TestTLSIsMutual(t *testing.T) {
	files := certificate(t)
	node, _ := open(t, files)
	plain, _ := open(t, TLSFiles{})
	stranger, _ := open(t, TLSFiles{Keystore: certificate(t).Keystore, Truststore: files.Truststore})
	anonymous, _ := open(t, files)
	anonymous.tls.Store(&tls.Config{RootCAs: node.tls.Load().RootCAs})
	for name, other := range map[string]*Port{"no TLS": plain, "another certificate": stranger, "no certificate": anonymous} {
		if echo(t, other, node.Addr().String()) == nil || echo(t, node, other.Addr().String()) == nil {
			t.Errorf("a node with %s was accepted", name)
		}
	}
	if _, port, _ := net.SplitHostPort(node.Addr().String()); echo(t, node, "localhost:"+port) == nil {
		t.Error("a certificate for another host was accepted")
	}
}

func TestReloadTLS(t *testing.T) {
	old, renewed := certificate(t), certificate(t)
	p, _ := open(t, old)
	other, _ := open(t, renewed)
	check(t, os.WriteFile(old.Keystore, nil, 0o600))
	if p.ReloadTLS() == nil {
		t.Error("an empty keystore was accepted")
	}
	check(t, echo(t, p, p.Addr().String()))
	check(t, os.Rename(renewed.Keystore, old.Keystore))
	check(t, p.ReloadTLS())
	check(t, echo(t, other, p.Addr().String()))
}

func TestGarbageClosesTheConnection(t *testing.T) {
	p, _ := open(t, TLSFiles{})
	for _, data := range []string{"GET / HTTP/1.1\r\n", "\x00\x00\x00\x00", "\xff\xff\xff\xff", servicePrefix + "\x63", string(encode(&kmsg.MetadataRequest{}))} {
		if got, _ := io.ReadAll(send(t, p, data)); len(got) > 0 {
			t.Errorf("the response to %q is %q", data, got)
		}
	}
}

func TestIdleClientsDoNotLockOutNodes(t *testing.T) {
	p, _ := open(t, TLSFiles{})
	var tools, silent []net.Conn
	for range maxKafkaClients + 1 {
		conn := send(t, p, string(encode(&kmsg.ApiVersionsRequest{})))
		_, err := readFrame(conn)
		check(t, err)
		tools = append(tools, conn)
	}
	for range maxUnidentified + 1 {
		silent = append(silent, send(t, p, ""))
	}
	for _, oldest := range []net.Conn{tools[0], silent[0]} {
		_, _ = io.ReadAll(oldest) // returns when the port closes the connection
	}
	check(t, echo(t, p, p.Addr().String()))
}
