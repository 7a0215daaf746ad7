package liveness

import (
	"net"
	"runtime"
	"testing"
	"weak"
)

// The watch's timer must not keep the clients of closed connections in memory, because thousands can disconnect in a second.
func TestCloseReleasesClient(t *testing.T) {
	broker, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	socket, err := net.DialTCP("tcp", nil, broker.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	nc := CloseWhenSilent(socket, func() {})
	clientSocket := new(net.TCPConn)
	client := weak.Make(clientSocket)
	UserOf(nc).SetClient(clientSocket, func() bool { return true })

	if err := nc.Close(); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if client.Value() != nil {
		t.Error("the closed connection keeps its client in memory")
	}
	if nc.(*watchedSocket).watch.timer.Load().Stop() {
		t.Error("the timer of the closed connection is still running")
	}
}
