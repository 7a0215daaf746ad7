package server

import (
	"context"
	"errors"
	"net"
	"syscall"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/accept"
	"github.com/kcoord/kcoord/internal/net/heldsocket"
)

// listeners are the open ports. Each field may be nil. The field kafka belongs to the first client listener. The field page is
// the port for the web page, which kcoord dev and kcoord watch open if the setting http is absent.
type listeners struct{ kafka, admin, http, page net.Listener }

func (s *server) openListeners() (l listeners, err error) {
	if err := adoptSockets(s.config); err != nil {
		return l, err
	}
	s.readReplicationName()
	for _, c := range s.config.Listeners {
		if err := s.openClientListener(c); err != nil {
			return l, err
		}
	}
	if !s.config.WatchesOnly {
		l.kafka = s.clientListeners[0].socket
	}
	page := ""
	if s.printsPage() && s.config.HasPage && s.config.Admin != "" && s.config.IsDefault("http") {
		page = "127.0.0.1:0" // use any free port, because the user may need a fixed one for something else
	}
	for _, one := range []struct {
		listener *net.Listener
		address  string
		flag     string
	}{{&l.admin, s.config.Admin, "--admin"}, {&l.http, s.config.HTTP, "--http"}, {&l.page, page, "--http"}} {
		if one.address == "" {
			continue
		}
		opened, err := listen(one.address, one.flag)
		if err != nil && one.listener == &l.admin && s.config.IsDefault("admin") && !s.config.WatchesOnly {
			s.log.Warn().Err(err).Msg("the admin API is off")
			continue
		}
		if err != nil && one.listener == &l.page {
			s.log.Warn().Err(err).Msg("the page is off")
			continue
		}
		if err != nil {
			return l, err
		}
		opened = accept.Retrying(opened, s.log)
		*one.listener = opened
		s.onClose(func(context.Context) error { opened.Close(); return nil }) // needed if the start fails before the listener is served
	}
	return l, nil
}

// printsPage reports whether the web page is on by default, as it is for kcoord dev and kcoord watch.
func (s *server) printsPage() bool { return s.isEmbedded || s.config.WatchesOnly }

// addressOf returns the address of a listener. For a nil listener, it returns the argument off.
func addressOf(l net.Listener, off string) string {
	if l == nil {
		return off
	}
	return l.Addr().String()
}

// listen opens a port. If that fails, the error names the flag with which the user can choose another address.
func listen(address, flag string) (net.Listener, error) {
	l, err := heldsocket.Listen(address)
	switch {
	case err == nil:
		return l, nil
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, usererror.Errorf("%s is in use by another process: stop that process, or choose another port with %s", address, flag)
	case errors.Is(err, syscall.EACCES):
		return nil, usererror.Errorf("this user may not listen on %s: choose a port above 1023 with %s", address, flag)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return nil, usererror.Errorf("%s is not an address of this machine: choose another address with %s", address, flag)
	}
	return nil, usererror.Errorf("cannot listen on %s, the address set with %s: %w", address, flag, err)
}
