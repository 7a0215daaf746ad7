package web

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// Access describes the port of the admin API. The page shows nothing to a visitor who could not use that port.
type Access struct {
	admin.Access
	Address netip.AddrPort // on which the admin API listens; the zero value if it is off
	Host    string         // the host as the operator wrote it, which is the name that a certificate has
}

var securityHeaders = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
	"Cache-Control":                "no-store",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Referrer-Policy":              "no-referrer",
	"X-Content-Type-Options":       "nosniff",
}

// guard serves the requests of visitors who may read the admin API. The context of such a request has their
// credentials.
func (p *Page) guard(serve func(http.ResponseWriter, *http.Request, *adminpb.DescribeNodeResponse)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range securityHeaders {
			w.Header().Set(name, value)
		}
		if reason := p.Access.refusal(r); reason != "" {
			http.Error(w, reason, http.StatusForbidden)
			return
		}
		if p.Access.Tokens != nil && token(r) == "" { // as in each first request, so the admin API should not log it
			askForToken(w, "the page needs a token of the admin API: enter it as the password, with any user name")
			return
		}
		r = r.WithContext(withVisitor(r))
		node, err := p.api.DescribeNode(r.Context(), &adminpb.DescribeNodeRequest{})
		switch isUnknown := status.Code(err) == codes.Unauthenticated; {
		case isUnknown && p.Access.Tokens != nil:
			askForToken(w, "the token is unknown or revoked: enter a token whose hash is in admin.tokens.file as the password")
		case isUnknown:
			http.Error(w, "the page needs a client certificate that the admin API trusts: import one into your browser", http.StatusForbidden)
		case err != nil:
			http.Error(w, status.Convert(err).Message(), http.StatusServiceUnavailable)
		default:
			serve(w, r, node)
		}
	})
}

func askForToken(w http.ResponseWriter, reason string) {
	w.Header().Set("WWW-Authenticate", `Basic realm="kcoord", charset="UTF-8"`)
	http.Error(w, reason, http.StatusUnauthorized)
}

// refusal returns why a request is refused whatever its credentials are, or "".
func (a Access) refusal(r *http.Request) string {
	at := a.Address.Addr().Unmap()
	isLocal := remoteAddress(r).Addr().IsLoopback()
	// A firewall may be all that protects an admin API that lets everyone read, and it may leave the HTTP port open.
	isOnlyLocal := at.IsLoopback() || !a.Identifies()
	switch {
	case !a.Address.IsValid():
		return "the page is off, because the admin API is off: start kcoord with --admin 127.0.0.1:9094"
	case isOnlyLocal && (!isLocal || isProxied(r)):
		return "the page answers only on kcoord's own machine: use an SSH tunnel, or open the admin API to the network with tokens or mutual TLS (see https://github.com/kcoord/kcoord/blob/main/docs/operate/security.md)"
	case isOnlyLocal && !isLoopbackName(hostOf(r)): // another site could point its own name to 127.0.0.1
		return "the page answers only under a loopback name: use localhost or 127.0.0.1 in its address"
	case !isLocal && !at.IsUnspecified() && at != localAddress(r):
		return "the page answers only on the IP address of the admin API: use the host of --admin in its address"
	case a.TLS != nil && !isEncrypted(r) && (!isLocal || a.TLS.ClientAuth != tls.NoClientCert):
		return fmt.Sprintf("the page needs TLS, like the admin API: open https://%s/", text(r.Host))
	case r.Header.Get("Sec-Fetch-Dest") != "document" && strings.HasSuffix(r.Header.Get("Sec-Fetch-Site"), "-site"):
		return "other sites may only link to the page: open it in its own tab"
	}
	return ""
}

func isEncrypted(r *http.Request) bool { return r.TLS != nil && r.TLS.HandshakeComplete }

// isProxied reports whether a proxy says that it has passed on the request. Its client may be anywhere.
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

// hostOf returns the host in the browser's address bar, without the port.
func hostOf(r *http.Request) string { return (&url.URL{Host: r.Host}).Hostname() }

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

// withVisitor returns a context for calls of the admin API in the name of a request's sender.
func withVisitor(r *http.Request) context.Context {
	visitor := &peer.Peer{Addr: net.TCPAddrFromAddrPort(remoteAddress(r))}
	if isEncrypted(r) {
		visitor.AuthInfo = credentials.TLSInfo{State: *r.TLS}
	}
	return metadata.AppendToOutgoingContext(peer.NewContext(r.Context(), visitor), "authorization", "Bearer "+token(r))
}
