package upstream

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func withPassword(password string) Account {
	return Account{SASL: plain.Auth{User: "u", Pass: password}.AsMechanism()}
}

// authenticate answers like a SASL listener whose sessions last five seconds. It returns nil to close the connection.
func (b *broker) authenticate(req kmsg.Request, expires *time.Time) kmsg.Response {
	resp := b.answer(req)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch resp := resp.(type) {
	case *kmsg.SASLHandshakeResponse:
		if b.password == "" {
			resp.ErrorCode = kerr.IllegalSaslState.Code
		} else if req.(*kmsg.SASLHandshakeRequest).Mechanism != "PLAIN" {
			resp.ErrorCode, resp.SupportedMechanisms = kerr.UnsupportedSaslMechanism.Code, []string{"PLAIN"}
		}
		return resp
	case *kmsg.SASLAuthenticateResponse:
		if string(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes) == "\x00u\x00"+b.password {
			*expires, resp.SessionLifetimeMillis = time.Now().Add(5*time.Second), 5000
		} else {
			resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
			if b.password == "busy" {
				resp.ErrorMessage = new("[1]: Too many connects")
			}
		}
		return resp
	case *kmsg.ApiVersionsResponse:
		if b.password != "" {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: 17, MaxVersion: 1}, kmsg.ApiVersionsResponseApiKey{ApiKey: 36, MaxVersion: 2})
		}
		if expires.IsZero() {
			return resp
		}
	}
	if b.password != "" && time.Now().After(*expires) {
		return nil
	}
	return resp
}

// TestSessionsExpire checks that busy and idle links keep their connections, and that none of their requests fails.
func TestSessionsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		b.password = "p"
		var log lines
		var connects atomic.Int32
		up := b.open(t, Options{Account: withPassword("p"), Log: zerolog.New(&log), OnConnect: func() { connects.Add(1) }})
		<-up.Ready()
		ids, markers := up.ProducerIDs(false), up.Markers()
		defer ids.Close()
		defer markers.Close()
		for _, seconds := range []time.Duration{0, 2, 2, 2, 6, 60, 6, 6} {
			time.Sleep(seconds * time.Second) // fake time
			if _, err := ids.Fresh(t.Context(), 2); err != nil {
				t.Fatal(err)
			}
			if _, err := markers.Write(t.Context(), 4, kmsg.NewPtrWriteTxnMarkersRequest()); err != nil {
				t.Fatal(err)
			}
		}
		b.with(func() {
			if logged := log.next(); logged != nil || connects.Load() != 1 || len(b.conns) != 3 {
				t.Errorf("%d calls of OnConnect, %d connections, log %q", connects.Load(), len(b.conns), logged)
			}
		})
	})
}

// TestFailedLogin checks that a failure is explained once, and that kcoord backs off.
func TestFailedLogin(t *testing.T) {
	closes := func(context.Context, net.Conn, string) (net.Conn, error) { return nil, io.EOF }
	for want, c := range map[string]struct {
		password string
		account  Account
	}{
		"refused the PLAIN login":      {"p", withPassword("wrong")},
		"limit of new PLAIN logins":    {"busy", withPassword("p")},
		"requires SASL":                {"p", Account{}},
		"does not use SASL":            {"", withPassword("p")},
		"does not offer SCRAM-SHA-256": {"p", Account{SASL: scram.Auth{User: "u", Pass: "p"}.AsSha256Mechanism()}},
		"during the TLS handshake":     {"", Account{TLS: closes}},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker()
			b.password = c.password
			var log lines
			up := b.open(t, Options{Account: c.account, Log: zerolog.New(&log)})
			time.Sleep(time.Minute) // fake time
			b.with(func() {
				if logged := log.next(); len(logged) != 1 || !strings.Contains(logged[0], want) || !isLoginError(up.Down()) || len(b.conns) > 25 {
					t.Errorf("%s: %d connections, log %q", want, len(b.conns), logged)
				}
				b.password = "wrong"
			})
			if strings.HasPrefix(want, "refused") {
				<-up.Ready() // the broker has the account's password now
			}
		})
	}
}

// TestHiddenTopic checks that a topic which the account may not describe counts neither as deleted nor as absent.
func TestHiddenTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		var log lines
		up := b.open(t, Options{Log: zerolog.New(&log), OnDeleted: func(topics map[string][16]byte) error {
			t.Errorf("deleted %v", topics)
			return nil
		}})
		<-up.Ready()
		markers := up.Markers()
		defer markers.Close()
		b.with(func() {
			b.odd = func(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) bool {
				resp.Topics = nil
				if req.Topics != nil {
					resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("a"), ErrorCode: kerr.TopicAuthorizationFailed.Code}}
				}
				return true
			}
		})
		time.Sleep(10 * time.Minute) // fake time
		if routes, err := markers.Route(t.Context(), []string{"a"}); err != nil || len(routes) > 0 {
			t.Errorf("routes %v, %v", routes, err)
		}
		if up.Topics().Ask(t.Context(), []string{"a"}, nil) == nil {
			t.Error("the topic counts as absent")
		}
		if logged := log.next(); len(logged) != 1 || !strings.Contains(up.MissingRights(), "Describe") {
			t.Errorf("missing %q, log %q", up.MissingRights(), logged)
		}
		b.with(func() { b.odd = nil })
		time.Sleep(2 * time.Second) // fake time
		if up.Topics().Find([]byte("a")) == nil || up.MissingRights() != "" {
			t.Errorf("the topic has not returned: %s", up.MissingRights())
		}
	})
}

// TestHandshakes checks which TLS settings each connection gets.
func TestHandshakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used []string
		named := func(name string) Handshake {
			return func(_ context.Context, nc net.Conn, addr string) (net.Conn, error) {
				used = append(used, name+" "+addr)
				return nc, nil
			}
		}
		up := Open(Options{
			Addr: "node:1", DialTo: newFleet(2).dial,
			Account: Account{TLS: named("account")}, HasSidecars: true, SidecarTLS: named("sidecar"),
		})
		defer up.Close()
		<-up.Ready()
		markers := up.Markers()
		defer markers.Close()
		if _, err := markers.Route(t.Context(), []string{"a"}); err != nil {
			t.Fatal(err)
		}
		used = nil
		for i, tls := range []Handshake{nil, named("client")} {
			if _, err := markers.Write(t.Context(), int32(i+1), kmsg.NewPtrWriteTxnMarkersRequest()); err != nil {
				t.Fatal(err)
			}
			nc, err := up.DialClient(t.Context(), -1, tls)
			if err != nil {
				t.Fatal(err)
			}
			nc.Close()
		}
		if !slices.Equal(used, []string{"account node:1", "sidecar node:2", "client node:1"}) {
			t.Errorf("%q", used)
		}
	})
}
