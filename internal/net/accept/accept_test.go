package accept

import (
	"bytes"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

// failing is a listener that fails a number of times.
type failing struct {
	net.Listener
	errno syscall.Errno
	times int
}

func (f *failing) Close() error { return nil }

func (f *failing) Accept() (net.Conn, error) {
	if f.times--; f.times < 0 {
		return &net.TCPConn{}, nil
	}
	return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", f.errno)}
}

func TestRetrying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for errno, advice := range map[syscall.Errno]string{syscall.ENOBUFS: "memory limit", syscall.ENOMEM: "memory limit", syscall.EMFILE: "limit of open files"} {
			var log bytes.Buffer
			_, err := Retrying(&failing{errno: errno, times: 10}, zerolog.New(&log)).Accept()
			if err != nil || strings.Count(log.String(), advice) != 3 {
				t.Errorf("%v: %v, with the log %s", errno, err, &log)
			}
		}
		if _, err := Retrying(&failing{errno: syscall.EBADF, times: 1}, zerolog.Nop()).Accept(); !errors.Is(err, syscall.EBADF) {
			t.Errorf("a permanent error: %v", err)
		}
		l := Retrying(&failing{errno: syscall.ENOMEM, times: 1000}, zerolog.Nop())
		time.AfterFunc(time.Minute, func() { l.Close() })
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}
