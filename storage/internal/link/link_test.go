package link

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestOrderOverTCP mixes direct writes with messages that are too large for the socket's buffer.
func TestOrderOverTCP(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	s := NewSender(func(context.Context) (net.Conn, error) { return net.Dial("tcp", listener.Addr().String()) }, time.Hour)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { s.Run(t.Context()) })
	received := make(chan []byte, 3)
	running.Go(func() {
		defer close(received)
		if c, err := listener.Accept(); err == nil {
			Receive(c, func(m []byte) error { received <- bytes.Clone(m); return nil })
		}
	})
	for _, size := range []int{1, 0, 100, 2 << 20, 5, 100 << 10, 1} {
		messages := [][]byte{[]byte("before"), bytes.Repeat([]byte("abcde"), size), []byte("after")}
		for _, m := range messages {
			s.Send(m)
		}
		for _, want := range messages {
			if got := <-received; !bytes.Equal(got, want) {
				t.Fatalf("got %d bytes, want %d", len(got), len(want))
			}
		}
	}
}

func TestOnlySilentConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		s := NewSender(func(context.Context) (net.Conn, error) {
			client, server := net.Pipe()
			if dials.Add(1) == 1 {
				go io.Copy(io.Discard, server)
			} else {
				go Receive(server, func([]byte) error { return nil })
			}
			return client, nil
		}, time.Second)
		go s.Run(t.Context())
		for range 5 {
			s.Send(nil)
			time.Sleep(10 * time.Second)
		}
		if dials.Load() != 2 {
			t.Errorf("%d connections", dials.Load())
		}
	})
}

func TestGarbageIsRefused(t *testing.T) {
	for _, garbage := range []string{"", "GET / HTTP/1.1", "\x00\x00\x00\x09{}", "\x00\x00\x00\x01{"} {
		if ReadJSON(strings.NewReader(garbage), &struct{}{}) == nil {
			t.Errorf("%q was accepted", garbage)
		}
	}
}
