package shortio

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/net/tcptest"
)

// TestStream sends more than the socket's buffers hold, so both sides must wait.
func TestStream(t *testing.T) {
	near, far := tcptest.Pair(t)
	sent := make([]byte, 16<<20)
	rand.Read(sent)
	go func() {
		defer near.Close()
		var out Socket
		for chunk := range slices.Chunk(sent, maxShort-1) {
			if n, err := out.Write(near, chunk); n != len(chunk) || err != nil {
				t.Errorf("wrote %d bytes: %v", n, err)
			}
		}
	}()
	var in Socket
	var got []byte
	var err error
	for b, n := make([]byte, 1000), 0; err == nil; got = append(got, b[:n]...) {
		n, err = in.Read(far, b)
	}
	if !errors.Is(err, io.EOF) || !bytes.Equal(got, sent) {
		t.Errorf("read %d bytes: %v", len(got), err)
	}
}

func TestErrors(t *testing.T) {
	for want, cause := range map[error]func(near, far *net.TCPConn){
		os.ErrDeadlineExceeded: func(near, _ *net.TCPConn) { near.SetDeadline(time.Unix(1, 0)) },
		net.ErrClosed:          func(near, _ *net.TCPConn) { near.Close() },
		syscall.ECONNRESET:     func(_, far *net.TCPConn) { far.SetLinger(0); far.Close() },
	} {
		near, far := tcptest.Pair(t)
		cause(near, far)
		_, err := new(Socket).Read(near, make([]byte, 1))
		if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "read" || !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		if n, err := new(Socket).Write(near, make([]byte, 1)); n != 0 || err == nil {
			t.Errorf("after %v: wrote %d bytes: %v", want, n, err)
		}
	}
}

func TestReadArrivedDoesNotWait(t *testing.T) {
	near, far := tcptest.Pair(t)
	var in Socket
	b := make([]byte, 10)
	if n := in.ReadArrived(near, b); n != 0 {
		t.Errorf("read %d bytes before any were sent", n)
	}
	far.Write([]byte("ab"))
	if _, err := in.Read(near, b[:1]); err != nil {
		t.Fatal(err)
	}
	if n := in.ReadArrived(near, b[1:]); string(b[:1+n]) != "ab" {
		t.Errorf("read %q", b[:1+n])
	}
}

func TestWriteFollowsTheDestination(t *testing.T) {
	var out Socket
	for _, want := range []string{"first", "second"} {
		near, far := tcptest.Pair(t)
		_, err := out.Write(near, []byte(want))
		near.Close()
		if got, _ := io.ReadAll(far); string(got) != want {
			t.Errorf("got %q, want %q: %v", got, want, err)
		}
	}
}
