package httpaccess

import (
	"context"
	"crypto/tls"
	"io"
	"log" //nolint:depguard // http.Server takes no other logger
	"net"
	"net/http"

	"github.com/soheilhy/cmux"
	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// remoteKey is the context key for a connection's remote net.Addr. An http.Request has that address only as text.
type remoteKey struct{}

// Serve is like s.Serve, but lets the guards ask the kernel which local user has opened a connection. If the admin API has TLS,
// the port accepts both HTTPS and HTTP, so that scrapers and probes need no change.
func (a Access) Serve(s *http.Server, l net.Listener) error {
	l = localuser.Listen(l)
	s.ConnContext = func(ctx context.Context, nc net.Conn) context.Context {
		return context.WithValue(ctx, remoteKey{}, nc.RemoteAddr())
	}
	if a.TLS == nil {
		return s.Serve(l)
	}
	s.ErrorLog = log.New(io.Discard, "", 0) // do not log failed handshakes, because anyone can cause them
	port := cmux.New(l)
	port.SetReadTimeout(s.ReadTimeout)
	var serving errgroup.Group
	for _, part := range []net.Listener{tls.NewListener(ssl.Listen(port.Match(cmux.TLS())), a.TLS), port.Match(cmux.Any())} {
		serving.Go(func() error { return s.Serve(part) })
	}
	go port.Serve() //nolint:errcheck // its error ends both parts
	return serving.Wait()
}
