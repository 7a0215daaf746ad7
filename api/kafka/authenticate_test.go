package kafka

import (
	"context"
	"crypto/x509"
	"encoding/binary"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

// saslBroker is one connection of a broker with Kafka's states of SASL. The token "\x00ok" or "ok" completes an
// exchange, a token that begins with "more" continues it, and so does an empty one. All others are wrong.
type saslBroker struct {
	lifetime   time.Duration
	isComplete bool

	principalsAsked atomic.Int32
}

func (b *saslBroker) answer(req kmsg.Request) (resp kmsg.Response, keepsOpen bool) {
	switch r := req.(type) {
	case *kmsg.SASLHandshakeRequest:
		switch {
		case b.isComplete && b.lifetime == 0:
			return &kmsg.SASLHandshakeResponse{ErrorCode: 34}, true
		case r.Mechanism == "OTHER":
			return &kmsg.SASLHandshakeResponse{ErrorCode: 33, SupportedMechanisms: []string{"PLAIN"}}, false
		}
		b.isComplete = false
		return &kmsg.SASLHandshakeResponse{}, true
	case *kmsg.SASLAuthenticateRequest:
		switch token := string(r.SASLAuthBytes); {
		case b.isComplete:
			return &kmsg.SASLAuthenticateResponse{ErrorCode: 34}, true
		case token == "" || strings.HasPrefix(token, "more"):
			return &kmsg.SASLAuthenticateResponse{SASLAuthBytes: []byte("challenge")}, true
		case strings.TrimPrefix(token, "\x00") == "ok":
			b.isComplete = true
			return &kmsg.SASLAuthenticateResponse{SessionLifetimeMillis: b.lifetime.Milliseconds()}, true
		}
		return &kmsg.SASLAuthenticateResponse{ErrorCode: 58, ErrorMessage: ptr("wrong password")}, false
	}
	if !b.isComplete {
		return req.ResponseKind(), false
	}
	if req.Key() == kmsg.CreateDelegationToken.Int16() {
		b.principalsAsked.Add(1)
		return &kmsg.CreateDelegationTokenResponse{ErrorCode: 67, PrincipalType: "User", PrincipalName: "alice"}, true
	}
	return &kmsg.MetadataResponse{ClusterID: ptr("cluster")}, true
}

func (b *saslBroker) serve(nc net.Conn) {
	clustertest.Serve(nc, func(call clustertest.Call) bool {
		resp, keepsOpen := b.answer(call.Request)
		resp.SetVersion(call.Request.GetVersion())
		return call.Reply(resp) && keepsOpen
	})
}

// saslServer has a listener with SASL. Its connections are pipes, so that it can run with fake time.
type saslServer struct {
	*testServer
	port *port
}

func runWithSASL(t *testing.T, lifetime time.Duration, test func(*testing.T, saslServer)) {
	synctest.Test(t, func(t *testing.T) {
		s := &testServer{t: t, coordinator: newRecordingCoordinator(replyOK), log: &logLines{came: make(chan struct{}, 1)}}
		s.up = upstream.Open(upstream.Options{Log: zerolog.Nop(), Dial: func(context.Context) (net.Conn, error) { return nil, net.ErrClosed }})
		defer s.up.Close()
		s.srv = New(Options{Node: testNode{s.coordinator, noTransactions{}}, Upstream: s.up, Log: zerolog.New(s.log)})
		defer s.srv.Shutdown(t.Context())
		test(t, saslServer{s, &port{node: -1, listener: &Listener{SASL: true, Dial: func(context.Context, int32, *x509.Certificate) (net.Conn, error) {
			near, far := net.Pipe()
			go (&saslBroker{lifetime: lifetime}).serve(far)
			return near, nil
		}}}})
	})
}

func (s saslServer) connect() *client {
	near, far := net.Pipe()
	s.srv.start(newDirectConn(s.srv, far, s.port))
	return &client{t: s.t, nc: near}
}

func (c *client) handshake(version int16, mechanism string) int16 {
	c.t.Helper()
	return do[*kmsg.SASLHandshakeResponse](c, version, &kmsg.SASLHandshakeRequest{Mechanism: mechanism}).ErrorCode
}

func (c *client) authenticate(version int16, token string) *kmsg.SASLAuthenticateResponse {
	c.t.Helper()
	return do[*kmsg.SASLAuthenticateResponse](c, version, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(token)})
}

func (c *client) logIn(tokens ...string) *client {
	c.t.Helper()
	c.handshake(1, "PLAIN")
	for _, token := range tokens {
		c.authenticate(2, token)
	}
	return c
}

func (c *client) isServed() {
	c.t.Helper()
	do[*kmsg.HeartbeatResponse](c, 4, heartbeatOf("g"))
}

// isClosedBy checks that some bytes close the connection at once, and not only at the deadline.
func (c *client) isClosedBy(b []byte) {
	c.t.Helper()
	began := time.Now()
	c.nc.Write(b)
	c.closed()
	if waited := time.Since(began); waited > 0 {
		c.t.Fatalf("closed only after %s", waited)
	}
}

func rawToken(token string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...)
}

func TestStrangersGetNothing(t *testing.T) {
	runWithSASL(t, time.Hour, func(t *testing.T, s saslServer) {
		for _, prepare := range []func(*client){
			func(*client) {},
			func(c *client) { c.logIn() },
			func(c *client) { c.logIn("more") },
			func(c *client) { c.logIn("wrong") },
			func(c *client) { c.handshake(1, "OTHER") },
			func(c *client) { c.handshake(0, "PLAIN") },
			func(c *client) { c.logIn("ok").logIn("more") },
			func(c *client) { c.logIn("ok").logIn("wrong") },
		} {
			for _, a := range s.srv.apis {
				if req := a.Key.Request(); req != nil && saslAPIs[a.Key] == nil && a.Key != kmsg.ApiVersions {
					c := s.connect()
					prepare(c)
					req.SetVersion(a.Min)
					c.isClosedBy(frame(1, req))
				}
			}
		}
		if n := s.coordinator.count(); n > 0 {
			t.Errorf("the coordinator got %d requests", n)
		}
	})
}

func TestSASLErrorsReachTheClient(t *testing.T) {
	runWithSASL(t, 0, func(t *testing.T, s saslServer) {
		if code := s.connect().handshake(0, "OTHER"); code != 33 {
			t.Errorf("unknown mechanism: code %d", code)
		}
		s.log.await(t, "offers the mechanisms [PLAIN]")
		if resp := s.connect().logIn().authenticate(0, "secret"); resp.ErrorCode != 58 || *resp.ErrorMessage != "wrong password" {
			t.Errorf("%+v", resp)
		}
		if log := s.log.await(t, "wrong password"); strings.Contains(log, "secret") {
			t.Errorf("the log shows the token: %s", log)
		}
		if code := s.connect().logIn("more").handshake(1, "PLAIN"); code != 34 {
			t.Errorf("handshake during an exchange: code %d", code)
		}
		// After the authentication, these requests fail but do not end the connection.
		c := s.connect().logIn("more", "ok")
		if a, h := c.authenticate(1, "ok").ErrorCode, c.handshake(1, "PLAIN"); a != 34 || h != 34 {
			t.Errorf("codes %d and %d", a, h)
		}
		c.isServed()
	})
}

func TestRawTokens(t *testing.T) {
	runWithSASL(t, 0, func(t *testing.T, s saslServer) {
		for mechanism, steps := range map[string][][2]string{
			"PLAIN":         {{"\x00ok", ""}},
			"SCRAM-SHA-512": {{"more", "challenge"}, {"ok", ""}},
			"GSSAPI":        {{"more", "challenge"}, {"", "challenge"}, {"ok", "no answer"}},
		} {
			c := s.connect()
			c.handshake(0, mechanism)
			for _, step := range steps {
				c.nc.Write(rawToken(step[0]))
				if step[1] == "no answer" {
					continue
				}
				if got, err := readFrame(c.nc); err != nil || string(got) != step[1] {
					t.Fatalf("%s, token %q: %q, %v", mechanism, step[0], got, err)
				}
			}
			c.isServed()
		}
	})
}

func TestAuthenticationDeadline(t *testing.T) {
	runWithSASL(t, 0, func(t *testing.T, s saslServer) {
		began := time.Now()
		quiet := s.connect().logIn("ok")
		for _, c := range []*client{s.connect(), s.connect().logIn(), s.connect().logIn("more")} {
			c.closed()
			if waited := time.Since(began); waited != 10*time.Second {
				t.Errorf("closed after %s", waited)
			}
		}
		time.Sleep(time.Minute) // fake time
		quiet.isServed()
	})
}

func TestSessionLifetime(t *testing.T) {
	runWithSASL(t, 5*time.Second, func(t *testing.T, s saslServer) {
		renewed, expired, stuck, old := s.connect().logIn("ok"), s.connect().logIn("ok"), s.connect().logIn("ok"), s.connect().logIn()
		old.authenticate(0, "ok")   // this version does not tell the client the lifetime
		time.Sleep(4 * time.Second) // fake time
		expired.isServed()
		time.Sleep(time.Minute)
		expired.isClosedBy(frame(1, heartbeatOf("g")))
		old.isClosedBy(frame(1, heartbeatOf("g")))
		s.log.await(t, "session has expired")
		if ms := renewed.logIn().authenticate(1, "ok").SessionLifetimeMillis; ms != 5000 {
			t.Errorf("lifetime %d", ms)
		}
		renewed.isServed()
		stuck.logIn("more").closed() // a re-authentication has a deadline too
	})
}

func TestSessionExpiresDuringRequest(t *testing.T) {
	runWithSASL(t, 5*time.Second, func(t *testing.T, s saslServer) {
		c, request := s.connect().logIn("ok"), frame(1, heartbeatOf("g"))
		c.nc.Write(request[:len(request)-1])
		time.Sleep(6 * time.Second) // fake time
		c.isClosedBy(request[len(request)-1:])
	})
}

func TestLargeFramesOfStrangers(t *testing.T) {
	runWithSASL(t, 0, func(t *testing.T, s saslServer) {
		tooLarge := binary.BigEndian.AppendUint32(nil, 512<<10+1)
		s.connect().isClosedBy(tooLarge)
		s.connect().logIn("more").isClosedBy(tooLarge)
		raw := s.connect()
		raw.handshake(0, "PLAIN")
		raw.isClosedBy(append(tooLarge, 0))

		large := "more" + strings.Repeat(".", smallLoginBytes)
		largest := frame(1, &kmsg.ApiVersionsRequest{})
		binary.BigEndian.PutUint32(largest, 512<<10)
		for range largeLoginBytes / (512 << 10) {
			s.connect().nc.Write(largest)
		}
		synctest.Wait()
		s.connect().isClosedBy(largest)
		s.connect().logIn("ok").isServed()
		synctest.Wait()
		before := len(s.srv.connections())
		s.connect().logIn(large, "ok").isServed()
		synctest.Wait()
		if len(s.srv.connections()) != before {
			t.Error("a client with a long token did not take the place of one stranger")
		}

		// The first request after the authentication may have any size.
		sync := &kmsg.SyncGroupRequest{Group: "g", GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberAssignment: make([]byte, 1<<20)}}}
		do[*kmsg.SyncGroupResponse](s.connect().logIn(large, "ok"), 0, sync)
	})
}
