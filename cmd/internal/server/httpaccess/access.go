// Package httpaccess applies the rules of the admin API to the HTTP port: to the page, the profiles and the metrics.
package httpaccess

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Access describes the port of the admin API.
type Access struct {
	admin.Access
	Address netip.AddrPort // the address on which the admin API listens; the zero value if it is off
	Host    string         // the admin API's host as the operator wrote it; a certificate has this name
	Log     zerolog.Logger // logs refused requests; should be rate-limited, because anyone can cause them
}

// Certificate returns the admin API's current certificate, in DER. The field TLS must come from package ssl, whose configurations
// always return the latest reloaded certificate.
func (a Access) Certificate() []byte {
	current, _ := a.TLS.GetConfigForClient(&tls.ClientHelloInfo{}) // never fails
	return current.Certificates[0].Certificate[0]
}

// Guard admits only visitors who could read the admin API at its own port. The text of each refusal begins with subject, such as
// "the page". The context of an admitted request carries the visitor's credentials, for calls of the admin API.
func (a Access) Guard(subject string, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if reason := a.refusal(r); reason != "" {
			http.Error(w, subject+" "+reason, http.StatusForbidden)
			return
		}
		visitor := withVisitor(r)
		if err := a.admit(visitor, r); err != nil {
			a.askForCredentials(w, r, subject, err)
			return
		}
		h.ServeHTTP(w, r.WithContext(visitor))
	})
}

// GuardMetrics requires the role "read" from visitors while isSecret returns true. Unlike Guard, it accepts a token from any
// address, and without TLS. So a remote scraper works even if the admin API listens only on loopback.
func (a Access) GuardMetrics(isSecret func() bool, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isSecret() && a.admit(withVisitor(r), r) != nil {
			askForToken(w, "the metrics need "+a.waysIn()+", unless the brokers are known to have neither logins nor ACLs: see "+securityPage+"#protect-the-metrics")
			return
		}
		h.ServeHTTP(w, r)
	})
}

// waysIn describes the kinds of credentials that the metrics endpoint accepts.
func (a Access) waysIn() string {
	switch {
	case a.AdmitsOperators():
		return "a valid token, or an operator who asks at localhost"
	case a.Tokens == nil && a.NeedsCertificates():
		return "HTTPS with a client certificate"
	}
	return "a valid token"
}

const securityPage = "https://github.com/kcoord/kcoord/blob/main/docs/operate/security.md"

func (a Access) askForCredentials(w http.ResponseWriter, r *http.Request, subject string, err error) {
	switch {
	case a.Tokens != nil && token(r) == "" && a.AdmitsOperators():
		askForToken(w, status.Convert(err).Message()+"; or enter a token of the admin API as the password, with any user name")
	case a.Tokens != nil && token(r) == "":
		askForToken(w, subject+" needs a token of the admin API: enter it as the password, with any user name")
	case a.Tokens != nil:
		askForToken(w, "the token is unknown or revoked: enter a token whose hash is in admin.tokens.file as the password")
	case a.NeedsCertificates():
		http.Error(w, subject+" needs a client certificate that the admin API trusts: import one into your browser", http.StatusForbidden)
	default:
		http.Error(w, status.Convert(err).Message(), http.StatusForbidden)
	}
}

func askForToken(w http.ResponseWriter, reason string) {
	w.Header().Set("WWW-Authenticate", `Basic realm="kcoord", charset="UTF-8"`)
	http.Error(w, reason, http.StatusUnauthorized)
}

// refusal applies the rules that do not depend on a request's credentials. It returns why the request is refused, or "".
func (a Access) refusal(r *http.Request) string {
	at := a.Address.Addr().Unmap()
	isLocal := remoteAddress(r).Addr().IsLoopback()
	isOnlyLocal := !at.IsValid() || at.IsLoopback() || !a.HasCredentials()
	switch {
	case isOnlyLocal && (!isLocal || isProxied(r)):
		return "answers only on kcoord's own machine: use an SSH tunnel, or open the admin API to the network with tokens or mutual TLS (see " + securityPage + ")"
	case isOnlyLocal && !isLoopbackName(HostOf(r)):
		return "answers only under a loopback name: use localhost or 127.0.0.1 in its address"
	case !isLocal && !at.IsUnspecified() && at != localAddress(r):
		return "answers only on the IP address of the admin API: use the host of --admin in its address"
	case a.TLS != nil && !isEncrypted(r) && (!isLocal || a.NeedsCertificates()):
		return fmt.Sprintf("needs TLS, like the admin API: open https://%s/", table.Plain(r.Host))
	case r.Header.Get("Sec-Fetch-Dest") != "document" && strings.HasSuffix(r.Header.Get("Sec-Fetch-Site"), "-site"):
		return "cannot be a part of other sites: open it in its own tab"
	}
	return ""
}

func isEncrypted(r *http.Request) bool { return r.TLS != nil && r.TLS.HandshakeComplete }

// isProxied reports whether a request has a header that proxies add. The client behind a proxy may be anywhere.
func isProxied(r *http.Request) bool {
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip", "Via"} {
		if r.Header.Get(name) != "" {
			return true
		}
	}
	return false
}

func isLoopbackName(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}

// HostOf returns the host in the browser's address bar, without the port.
func HostOf(r *http.Request) string { return (&url.URL{Host: r.Host}).Hostname() }

func remoteAddress(r *http.Request) netip.AddrPort {
	address, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero value is not a loopback address
	return address
}

func localAddress(r *http.Request) netip.Addr {
	if address, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr); ok {
		return address.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// token returns the token of a request, or "". Browsers send it as the password of Basic authentication.
func token(r *http.Request) string {
	if _, password, ok := r.BasicAuth(); ok {
		return strings.TrimSpace(password)
	}
	if scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return secret
	}
	return ""
}

// withVisitor returns a context for calling the admin API on behalf of the sender of an HTTP request.
//
// The local user who opened the connection counts as the sender only if the request came without a proxy, and its Host is a
// loopback name. A proxy is excluded because it may run as root. Other names are excluded because a foreign site can point its
// name to 127.0.0.1, and so make an operator's browser send its requests.
func withVisitor(r *http.Request) context.Context {
	visitor := &peer.Peer{Addr: net.TCPAddrFromAddrPort(remoteAddress(r))}
	if remote, ok := r.Context().Value(remoteKey{}).(net.Addr); ok && !isProxied(r) && isLoopbackName(HostOf(r)) {
		visitor.Addr = remote
	}
	if isEncrypted(r) {
		visitor.AuthInfo = credentials.TLSInfo{State: *r.TLS}
	}
	return metadata.AppendToOutgoingContext(peer.NewContext(r.Context(), visitor), "authorization", "Bearer "+token(r))
}

// admit checks a visitor's credentials as the admin API does. It does not log requests without a token, because a browser's first
// request never has one.
func (a Access) admit(visitor context.Context, r *http.Request) error {
	sent, _ := metadata.FromOutgoingContext(visitor)
	err := a.Admit(metadata.NewIncomingContext(visitor, sent))
	if err != nil && token(r) != "" {
		a.Log.Warn().Str("path", r.URL.Path).Str("client", r.RemoteAddr).Msg("refused a request with an unknown token")
	}
	return err
}
