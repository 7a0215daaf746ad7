package web

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/cmd/internal/server/httpaccess"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

var allPaths = []string{"/", "/group?id=a", "/events", "/transactions", "/versions", "/records?group=a", "/page.js", "/page.css", "/icon.svg"}

func serverTLS(t *testing.T, clientAuth string) *tls.Config {
	settings := ssltest.NewCA(t, "ca").Settings(t, "server")
	settings.ClientAuth = clientAuth
	return ssltest.Open(t, settings).ServerConfig()
}

func newTokens(t *testing.T) (tokens *admin.Tokens, secret string, revoke func()) {
	secret, line, err := admin.NewToken("read", "alice")
	check(t, err)
	file := filepath.Join(t.TempDir(), "tokens")
	check(t, os.WriteFile(file, []byte(line), 0o600))
	tokens, err = admin.OpenTokens(file)
	check(t, err)
	return tokens, secret, func() {
		check(t, os.WriteFile(file, nil, 0o600))
		_, err := tokens.Reload()
		check(t, err)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestAccess(t *testing.T) {
	tokens, secret, _ := newTokens(t)
	type change func(*http.Request)
	header := func(name, value string) change { return func(r *http.Request) { r.Header.Set(name, value) } }
	host := func(name string) change { return func(r *http.Request) { r.Host = name } }
	visitor := map[string]change{
		"remote": func(r *http.Request) {
			r.RemoteAddr, r.Host = "192.0.2.7:50000", "kc.example:9095"
			*r = *r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP("192.0.2.1")}))
		},
		"ipv6":      func(r *http.Request) { r.RemoteAddr, r.Host = "[::1]:50000", "[::1]:9095" },
		"localhost": host("localhost"), "rebound": host("localhost.example:9095"),
		"proxied":    header("X-Forwarded-For", "192.0.2.7"),
		"other-site": header("Sec-Fetch-Site", "cross-site"), "link": header("Sec-Fetch-Dest", "document"),
		"token": func(r *http.Request) { r.SetBasicAuth("anyone", secret) }, "bearer": header("Authorization", "Bearer "+secret),
		"bad-token": func(r *http.Request) { r.SetBasicAuth("alice", "\xff\n") },
		"plain":     func(r *http.Request) { r.TLS = &tls.ConnectionState{} },
		"tls":       func(r *http.Request) { r.TLS = &tls.ConnectionState{HandshakeComplete: true} },
		"certificate": func(r *http.Request) {
			r.TLS = &tls.ConnectionState{HandshakeComplete: true, VerifiedChains: [][]*x509.Certificate{{{}}}}
		},
	}
	var (
		open       = admin.Access{}
		onlyTLS    = admin.Access{TLS: serverTLS(t, ssl.ClientAuthNone)}
		byKernel   = admin.Access{AsksKernel: true}
		onlyTokens = admin.Access{Tokens: tokens}
		tokensTLS  = admin.Access{TLS: serverTLS(t, ssl.ClientAuthNone), Tokens: tokens}
		mutual     = admin.Access{TLS: serverTLS(t, ssl.ClientAuthRequested)}
		both       = admin.Access{TLS: serverTLS(t, ssl.ClientAuthRequired), Tokens: tokens}
	)
	const loopback, everywhere = "127.0.0.1:9094", "[::]:9094"
	for _, c := range []struct {
		address string
		access  admin.Access
		visitor string
		status  int
		reason  string
	}{
		{"", open, "", 403, "--admin"},
		{loopback, open, "", 200, ""},
		{loopback, open, "ipv6", 200, ""},
		{loopback, open, "remote", 403, "own machine"},
		{loopback, open, "remote localhost", 403, "own machine"},
		{loopback, open, "proxied", 403, "own machine"},
		{loopback, open, "rebound", 403, "loopback name"},
		{loopback, open, "other-site", 403, "other sites"},
		{loopback, open, "other-site link", 200, ""},
		{loopback, byKernel, "", 403, "needs a token"}, // no socket is involved, so the visitor is unknown
		{loopback, onlyTokens, "", 401, "needs a token"},
		{loopback, onlyTokens, "token", 200, ""},
		{loopback, onlyTokens, "remote token", 403, "own machine"},
		{loopback, mutual, "", 403, "https://localhost:9095/"},
		{everywhere, onlyTLS, "", 200, ""},
		{everywhere, onlyTLS, "remote tls", 403, "own machine"},
		{everywhere, onlyTokens, "remote", 401, "needs a token"},
		{everywhere, onlyTokens, "remote bad-token", 401, "unknown or revoked"},
		{everywhere, onlyTokens, "remote token", 200, ""},
		{everywhere, onlyTokens, "remote bearer proxied", 200, ""},
		{"192.0.2.1:9094", onlyTokens, "remote token", 200, ""},
		{"198.51.100.1:9094", onlyTokens, "remote token", 403, "IP address of the admin API"},
		{everywhere, tokensTLS, "remote plain", 403, "https://kc.example:9095/"}, // the browser must not ask for the token
		{everywhere, tokensTLS, "remote plain token", 403, "needs TLS"},
		{everywhere, tokensTLS, "remote tls", 401, "needs a token"},
		{everywhere, tokensTLS, "remote tls token", 200, ""},
		{everywhere, tokensTLS, "token", 200, ""},
		{everywhere, mutual, "remote tls", 403, "client certificate"},
		{everywhere, mutual, "remote certificate", 200, ""},
		{everywhere, both, "plain token", 403, "needs TLS"},
		{everywhere, both, "remote certificate", 401, "needs a token"},
		{everywhere, both, "remote certificate token", 200, ""},
	} {
		address, _ := netip.ParseAddrPort(c.address)
		h := newHarness(t, httpaccess.Access{Access: c.access, Address: address})
		for _, path := range allPaths {
			r := request(path)
			for name := range strings.FieldsSeq(c.visitor) {
				visitor[name](r)
			}
			got := h.serve(r)
			isRefusal := strings.Count(got.html, "\n") == 1 && strings.Contains(got.html, c.reason)
			asksForToken := got.header.Get("WWW-Authenticate") != ""
			if got.status != c.status || c.status != 200 && !isRefusal || asksForToken != (c.status == 401) || strings.Contains(got.html, "<p class=\"notice warn\" data-incomplete") {
				t.Errorf("admin on %q, visitor %q, %s: got %d %.200q, want %d %q", c.address, c.visitor, path, got.status, got.text(), c.status, c.reason)
			}
			if !strings.HasPrefix(got.header.Get("Content-Security-Policy"), "default-src 'none'; ") || got.header.Get("Cache-Control") != "no-store" {
				t.Errorf("%s has the headers %v", path, got.header)
			}
		}
	}
}

func TestOnlyReads(t *testing.T) {
	h := newHarness(t, onLoopback)
	for _, path := range allPaths {
		r := request(path)
		r.Method = http.MethodPost
		h.serve(r).expect(http.StatusMethodNotAllowed)
	}
	h.get("/static/page.js").expect(http.StatusNotFound)
}

func TestRevokedToken(t *testing.T) {
	a := onLoopback
	tokens, secret, revoke := newTokens(t)
	a.Tokens = tokens
	h, r := newHarness(t, a), request("/")
	r.SetBasicAuth("", secret)
	h.serve(r).expect(200, "secret-host", "KCOORD_TOKEN", "!"+secret)
	revoke()
	h.serve(r).expect(401, "!secret-host")
}

func TestHTTPSBesideHTTP(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	settings := ca.Settings(t, "server")
	settings.ClientAuth = ssl.ClientAuthRequired
	stores, a := ssltest.Open(t, settings), onLoopback
	a.TLS = stores.ServerConfig()
	h := newHarness(t, a)
	h.mux.HandleFunc("/livez", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok") })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	server := &http.Server{Handler: h.mux}
	go a.Serve(server, l)
	defer server.Close()
	address := l.Addr().String()
	silent, err := net.Dial("tcp", address) // must not block the others
	check(t, err)
	defer silent.Close()

	trusted := ssltest.Open(t, ca.Settings(t, "alice")).ClientConfig(address)
	anonymous := trusted.Clone()
	anonymous.Certificates = nil
	for _, c := range []struct {
		url    string
		config *tls.Config
		want   string
	}{
		{"http://" + address + "/livez", nil, "ok"},
		{"http://" + address + "/", nil, "the page needs TLS"},
		{"https://" + address + "/", trusted, "secret-host"},
		{"https://" + address + "/", anonymous, "no response"},
	} {
		got := "no response"
		if resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: c.config, DisableKeepAlives: true}}).Get(c.url); err == nil {
			body, _ := io.ReadAll(resp.Body)
			got = string(body)
			resp.Body.Close()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %.200q, want %q", c.url, got, c.want)
		}
	}
}

func TestCommandsReachThisKcoord(t *testing.T) {
	tokens, secret, _ := newTokens(t)
	for want, a := range map[string]httpaccess.Access{
		"find-hanging Copy":                                      onLoopback,
		"find-hanging --admin '[::1]:7' Copy":                    {Address: netip.MustParseAddrPort("[::1]:7"), Host: "::1"},
		"find-hanging --admin kc.example:7 Copy":                 {Access: admin.Access{Tokens: tokens}, Address: netip.MustParseAddrPort("[::]:7"), Host: "0.0.0.0"},
		"find-hanging --admin localhost:9094 --tls-fingerprint ": {Access: admin.Access{TLS: serverTLS(t, ssl.ClientAuthNone)}, Address: onLoopback.Address, Host: "localhost"},
	} {
		r := request("/transactions")
		r.SetBasicAuth("", secret)
		if a.Tokens != nil {
			r.Host = "kc.example:9095"
		}
		newHarness(t, a).serve(r).expect(200, want)
	}
}

func TestCommandsWithMutualTLS(t *testing.T) {
	a := onLoopback
	a.TLS = serverTLS(t, ssl.ClientAuthRequired)
	r := request("/transactions")
	r.TLS = &tls.ConnectionState{HandshakeComplete: true, VerifiedChains: [][]*x509.Certificate{{{}}}}
	newHarness(t, a).serve(r).expect(200, "KCOORD_TLS_CERT")
}
