package server

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// pipes is a net.Listener whose connections exist only in memory.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	nc, ok := <-p
	if !ok {
		return nil, net.ErrClosed
	}
	return nc, nil
}

func (p pipes) Close() error   { return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p pipes) dial() net.Conn {
	ours, theirs := net.Pipe()
	p <- theirs
	return ours
}

// TestHalfSentRequests checks that clients that send half a request neither block a liveness probe nor stay connected.
func TestHalfSentRequests(t *testing.T) {
	for name, half := range map[string]string{
		"nothing":       "",
		"half a header": "GET /livez HTTP/1.1\r\n",
		"half a body":   "POST /livez HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const limit = 5
				listener := make(pipes)
				server := newHTTP(monitoringRoutes(metricsHandler{gatherer: prometheus.NewRegistry()}, profileRoutes(), func() error { return nil }, func() error { return nil }, func() string { return "" }))
				go server.Serve(limitConnections(listener, limit))
				start := time.Now()
				livez := func() {
					nc := listener.dial()
					defer nc.Close()
					io.WriteString(nc, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
					resp, err := http.ReadResponse(bufio.NewReader(nc), nil)
					if err != nil || resp.StatusCode != http.StatusOK {
						t.Fatal(resp, err)
					}
				}
				var ended []chan struct{}
				for range 2 * limit {
					nc := listener.dial()
					io.WriteString(nc, half)
					end := make(chan struct{})
					go func() {
						io.Copy(io.Discard, nc)
						close(end)
					}()
					ended = append(ended, end)
				}
				livez()
				if took := time.Since(start); took > 0 {
					t.Errorf("the probe waited for %s", took)
				}
				for _, end := range ended {
					<-end
				}
				if took := time.Since(start); took > 10*time.Second {
					t.Errorf("half-sent requests stayed for %s", took)
				}
				livez()
				close(listener)
				server.Close()
			})
		})
	}
}

// TestConnectionLimit checks that a new connection closes the one that has been silent for the longest time.
func TestConnectionLimit(t *testing.T) {
	listener := make(pipes)
	l := limitConnections(listener, 2)
	connect := func() (client, server net.Conn) {
		accepted := make(chan net.Conn)
		go func() {
			nc, _ := l.Accept()
			accepted <- nc
		}()
		client = listener.dial()
		return client, <-accepted
	}
	isOpen := func(client net.Conn) bool {
		client.SetReadDeadline(time.Unix(1, 0))
		_, err := client.Read(make([]byte, 1))
		return !errors.Is(err, io.EOF)
	}
	first, firstServer := connect()
	second, _ := connect()
	go first.Write([]byte("x"))
	if _, err := firstServer.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	third, _ := connect()
	if !isOpen(first) || isOpen(second) || !isOpen(third) {
		t.Errorf("open: first %t, second %t, third %t", isOpen(first), isOpen(second), isOpen(third))
	}
	firstServer.Close()
	connect()
	if !isOpen(third) {
		t.Error("a connection was closed though there was room")
	}
}

func TestStrangersCannotDisplaceTrustedConnections(t *testing.T) {
	l := limitConnections(must(net.Listen("tcp", "127.0.0.1:0")), 2)
	defer l.Close()
	l.maxStrangerBytes = 4
	connect := func() net.Conn {
		client, accepted := must(net.Dial("tcp", l.Addr().String())), must(l.Accept())
		t.Cleanup(func() { client.Close(); accepted.Close() })
		must(io.WriteString(client, "12345"))
		return accepted
	}
	trusted := connect()
	l.trust(trusted.RemoteAddr())
	evicted, stranger := connect(), connect()
	for nc, want := range map[net.Conn]error{trusted: nil, evicted: net.ErrClosed, stranger: errStrangerBytes} {
		if _, err := io.ReadFull(nc, make([]byte, 5)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
