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

// startWithServer starts a proxy. The function connect returns both ends of a new connection through it.
func startWithServer(t *testing.T) (p *Proxy, connect func() (client, accepted net.Conn)) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	p = Start(t, server.Addr().String())
	return p, func() (client, accepted net.Conn) {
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
}

func expect(t *testing.T, from net.Conn, want []byte) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(from, got); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%x, %v; want %x", got, err, want)
	}
}

func TestLateRequest(t *testing.T) {
	p, connect := startWithServer(t)
	client, accepted := connect()
	_, _ = client.Write(frame(1, 1))
	expect(t, accepted, frame(1, 1))

	late := p.Hold(2)
	_, _ = client.Write(frame(2, 2))
	late.Held()
	if _, err := client.Read(make([]byte, 1)); err == nil {
		t.Error("the connection is not broken")
	}
	again, other := connect()
	_, _ = again.Write(frame(2, 3)) // only one request is held
	expect(t, other, frame(2, 3))
	_, _ = other.Write(answer(3))
	expect(t, again, answer(3))

	arrived := make(chan struct{})
	go func() { late.Arrive(); close(arrived) }()
	expect(t, accepted, frame(2, 2))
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

func TestDelayHitsOneRequestOfAllProxies(t *testing.T) {
	d := &Delay{Keys: []int16{2}}
	for _, breaks := range []bool{true, false} {
		p, connect := startWithServer(t)
		p.Delay(d)
		client, accepted := connect()
		client.Write(frame(2, 1))
		expect(t, accepted, frame(2, 1))
		accepted.Write(answer(1))
		if _, err := client.Read(make([]byte, 1)); (err != nil) != breaks {
			t.Errorf("reading the response: %v; want an error: %t", err, breaks)
		}
	}
}

func TestCutWithinAResponse(t *testing.T) {
	p, connect := startWithServer(t)
	client, accepted := connect()
	client.Write(frame(1, 1))
	expect(t, accepted, frame(1, 1))
	p.Cut(7, 5)
	accepted.Write(answer(1))
	accepted.Close()
	if got, _ := io.ReadAll(client); !bytes.Equal(got, answer(1)[:5]) {
		t.Errorf("the client got %x", got)
	}
}
