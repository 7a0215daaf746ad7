// Package accept keeps a listener working while the system is short of files or memory.
package accept

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/wait"
)

// Retrying returns a listener whose Accept backs off and retries after temporary errors.
func Retrying(l net.Listener, log zerolog.Logger) net.Listener {
	closed, cancel := context.WithCancel(context.Background())
	return &listener{l, log.Sample(&zerolog.BurstSampler{Burst: 3, Period: 10 * time.Second}), closed, cancel}
}

type listener struct {
	net.Listener
	log    zerolog.Logger
	closed context.Context
	cancel context.CancelFunc
}

func (l *listener) Accept() (net.Conn, error) {
	backoff := wait.Backoff{Pause: 5 * time.Millisecond, Max: time.Second}
	for {
		nc, err := l.Listener.Accept()
		advice, isTemporary := classify(err)
		if !isTemporary {
			return nc, err
		}
		l.log.Warn().Err(err).Msg("cannot accept a connection, trying again" + advice)
		if backoff.Sleep(l.closed) != nil {
			return nil, net.ErrClosed
		}
	}
}

func (l *listener) Close() error {
	l.cancel()
	return l.Listener.Close()
}

// classify reports whether Accept may succeed later, and what the operator can do.
func classify(err error) (advice string, isTemporary bool) {
	switch errno, _ := errors.AsType[syscall.Errno](err); errno {
	case syscall.EMFILE, syscall.ENFILE:
		return ": raise the limit of open files", true
	case syscall.ENOBUFS, syscall.ENOMEM:
		return ": free some memory, or raise the memory limit", true
	case syscall.EPROTO, syscall.ENOPROTOOPT, syscall.ENETDOWN, syscall.ENETUNREACH, syscall.EHOSTDOWN, syscall.EHOSTUNREACH:
		return "", true // on Linux, these errors concern only the new connection, not the listener
	}
	te, ok := errors.AsType[interface {
		error
		Temporary() bool
	}](err)
	return "", ok && te.Temporary()
}
