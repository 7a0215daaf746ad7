package lateproxy

import (
	"bytes"
	"io"
	"net"
	"testing"
)

// frame returns a request.
func frame(key, correlation byte) []byte {
	return []byte{0, 0, 0, 8, 0, key, 0, 0, 0, 0, 0, correlation}
}

func answer(correlation byte) []byte { return []byte{0, 0, 0, 4, 0, 0, 0, correlation} }

func TestLateRequest(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	p := Start(t, server.Addr().String())
	connect := func() (client, accepted net.Conn) {
		t.Helper()
		client, err := p.Dial("tcp", "")
		if err == nil {
			accepted, err = server.Accept()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close(); accepted.Close() })
		return client, accepted
	}
	expect := func(from net.Conn, want []byte) {
		t.Helper()
		got := make([]byte, len(want))
		if _, err := io.ReadFull(from, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%x, %v; want %x", got, err, want)
		}
	}
	client, accepted := connect()
	_, _ = client.Write(frame(1, 1))
	expect(accepted, frame(1, 1))

	late := p.Hold(2)
	_, _ = client.Write(frame(2, 2))
	late.Held()
	if _, err := client.Read(make([]byte, 1)); err == nil {
		t.Error("the connection is not broken")
	}
	again, other := connect()
	_, _ = again.Write(frame(2, 3)) // only one request is held
	expect(other, frame(2, 3))
	_, _ = other.Write(answer(3))
	expect(again, answer(3))

	arrived := make(chan struct{})
	go func() { late.Arrive(); close(arrived) }()
	expect(accepted, frame(2, 2))
	_, _ = accepted.Write(answer(1))
	select {
	case <-arrived:
		t.Error("Arrive does not wait for the answer")
	default:
	}
	_, _ = accepted.Write(answer(2))
	<-arrived

	// The server may close the connection instead.
	client, accepted = connect()
	late = p.Hold(2)
	_, _ = client.Write(frame(2, 4))
	late.Held()
	accepted.Close()
	<-late.over
}
