package heldsocket

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		socket, address string
		want            bool
	}{
		{"127.0.0.1:9192", "127.0.0.1:9192", true},
		{"127.0.0.1:9192", "localhost:9192", true},
		{"[::1]:9192", "[::1]:9192", true},
		{"[::]:9192", "0.0.0.0:9192", true},
		{"[::]:9192", ":9192", true},
		{"0.0.0.0:9192", "[::]:9192", true},
		{"[::]:9192", "127.0.0.1:9192", false},
		{"127.0.0.1:9192", ":9192", false},
		{"[::1]:9192", "127.0.0.1:9192", false},
		{"127.0.0.1:9192", "127.0.0.1:9193", false},
		{"127.0.0.1:9192", "127.0.0.1:0", false},
		{"[::]:9192", "", false},
	} {
		if got := Matches(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.socket)), c.address); got != c.want {
			t.Errorf("the socket %s and the address %q: %t", c.socket, c.address, got)
		}
	}
}

// hold adopts a new socket, and returns its address.
func hold(t *testing.T) string {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(t, err)
	defer l.Close()
	file, err := l.File()
	check(t, err)
	addrs, err := Adopt([]*os.File{file})
	check(t, err)
	return addrs[0].String()
}

func expectReset(t *testing.T, address string) {
	t.Helper()
	nc, err := net.Dial("tcp", address)
	if err == nil {
		defer nc.Close()
		_, err = nc.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

func expectAccepted(t *testing.T, l net.Listener) {
	t.Helper()
	client, err := net.Dial("tcp", l.Addr().String())
	check(t, err)
	defer client.Close()
	nc, err := l.Accept()
	check(t, err)
	nc.Close()
}

func TestRefuseAndListenAgain(t *testing.T) {
	address := hold(t)
	check(t, RefuseUnused())
	for range 2 {
		expectReset(t, address)
		l, err := Listen(address)
		check(t, err)
		check(t, RefuseUnused())
		expectAccepted(t, l)
		check(t, Refuse(l))
	}
}

func TestSocketHasOneListener(t *testing.T) {
	address := hold(t)
	l, err := Listen(address)
	check(t, err)
	defer l.Close()
	if _, err := Listen(address); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v", err)
	}
}

func TestOnlyTCPIsAdopted(t *testing.T) {
	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(t, err)
	defer udp.Close()
	local, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(t.TempDir(), "s")})
	check(t, err)
	defer local.Close()
	for _, fileOf := range []func() (*os.File, error){udp.File, local.File} {
		file, err := fileOf()
		check(t, err)
		if _, err := Adopt([]*os.File{file}); err == nil {
			t.Errorf("%s was adopted", file.Name())
		}
		file.Close()
	}
}
