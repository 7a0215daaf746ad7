package splice

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/net/tcptest"
)

// limitToOne makes a test fail if it loses a pipe.
func limitToOne(t *testing.T) {
	Limit(1)
	t.Cleanup(func() {
		Limit(MaxPipes)
		if pool.open != 0 {
			t.Errorf("%d pipes are still open", pool.open)
		}
	})
}

// filled returns a pipe that holds one byte.
func filled(t *testing.T, b byte) *Pipe {
	t.Helper()
	sender, src := tcptest.Pair(t)
	sender.Write([]byte{b})
	p, err := From(src, 1)
	if p == nil {
		t.Fatalf("no pipe: %v", err)
	}
	return p
}

// TestStream sends more than the sockets' buffers hold, so both sides must wait.
func TestStream(t *testing.T) {
	limitToOne(t)
	sender, src := tcptest.Pair(t)
	dst, receiver := tcptest.Pair(t)
	sent := make([]byte, 16<<20)
	rand.Read(sent)
	go sender.Write(append(sent, "next"...))
	received := make(chan []byte, 1)
	go func() {
		all, _ := io.ReadAll(receiver)
		received <- all
	}()
	for left := len(sent); left > 0; {
		p, err := From(src, left)
		if p == nil {
			t.Fatalf("no pipe: %v", err)
		}
		n, err := p.To(dst)
		left -= n
		if err != nil {
			t.Fatal(err)
		}
	}
	dst.Close()
	if !bytes.Equal(<-received, sent) {
		t.Error("the bytes have changed")
	}
}

func TestNoPipeBeyondTheLimit(t *testing.T) {
	limitToOne(t)
	defer filled(t, 'a').release()
	sender, src := tcptest.Pair(t)
	sender.Write([]byte("b"))
	if p, err := From(src, 1); p != nil || err != nil {
		t.Fatalf("got %v, %v", p, err)
	}
	if n, err := src.Read(make([]byte, 1)); n != 1 {
		t.Errorf("the byte is lost: %v", err)
	}
}

func TestErrorsOfTheSource(t *testing.T) {
	limitToOne(t)
	for want, cause := range map[error]func(sender, src *net.TCPConn){
		io.EOF:                 func(sender, _ *net.TCPConn) { sender.Close() },
		syscall.ECONNRESET:     func(sender, _ *net.TCPConn) { sender.SetLinger(0); sender.Close() },
		net.ErrClosed:          func(_, src *net.TCPConn) { src.Close() },
		os.ErrDeadlineExceeded: func(_, src *net.TCPConn) { src.SetDeadline(time.Now().Add(time.Millisecond)) },
	} {
		sender, src := tcptest.Pair(t)
		cause(sender, src)
		if p, err := From(src, 1); p != nil || !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// TestBytesOfAFailedWriteAreDropped checks that they never reach the next user of a pipe.
func TestBytesOfAFailedWriteAreDropped(t *testing.T) {
	limitToOne(t)
	broken, _ := tcptest.Pair(t)
	broken.CloseWrite()
	if n, err := filled(t, 'a').To(broken); n != 0 || !errors.Is(err, syscall.EPIPE) {
		t.Errorf("wrote %d bytes: %v", n, err)
	}
	dst, receiver := tcptest.Pair(t)
	_, err := filled(t, 'b').To(dst)
	dst.Close()
	if got, _ := io.ReadAll(receiver); string(got) != "b" {
		t.Errorf("got %q: %v", got, err)
	}
}
