package localuser

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
)

// connect returns both ends of a connection.
func connect(t *testing.T, address string) (client, server net.Conn) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	if client, err = net.Dial("tcp", "127.0.0.1:"+port); err == nil {
		server, err = Listen(l).Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

// A listener on all addresses has a socket of IPv6, unless that is off.
func TestBothEndsKnowTheOtherUser(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", ":0"} {
		client, server := connect(t, address)
		for _, nc := range []net.Conn{client, server} {
			if u, err := Operator(nc); err != nil || u.ID != os.Geteuid() || u.Name == "" {
				t.Errorf("%s: got %+v and %v", address, u, err)
			}
		}
	}
}

// Linux can show a closed socket with the user 0.
func TestClosedSocketHasNoUser(t *testing.T) {
	client, server := connect(t, "127.0.0.1:0")
	client.Close()
	if u, err := OperatorAt(server.RemoteAddr()); !errors.Is(err, ErrUnknown) {
		t.Errorf("got %+v and %v", u, err)
	}
}

func TestOtherMachineHasNoUser(t *testing.T) {
	if _, err := peerID(netip.MustParseAddrPort("192.0.2.1:9094"), netip.MustParseAddrPort("192.0.2.7:50000")); !errors.Is(err, ErrRemote) {
		t.Error(err)
	}
	_, server := connect(t, "127.0.0.1:0")
	if _, err := OperatorAt(net.TCPAddrFromAddrPort(addressOf(server.RemoteAddr()))); !errors.Is(err, ErrRemote) {
		t.Errorf("a copy of an address: %v", err)
	}
}

// The second connection stands for another user's, which has got the same ports.
func TestResetConnectionHasNoUser(t *testing.T) {
	client, server := connect(t, "127.0.0.1:0")
	_ = client.(*net.TCPConn).SetLinger(0)
	client.Close()
	if _, err := server.Read(make([]byte, 1)); err == nil {
		t.Fatal("the connection is open")
	}
	_, second := connect(t, "127.0.0.1:0")
	if u, err := Operator(withAddressesOf{server, second}); !errors.Is(err, ErrUnknown) {
		t.Errorf("got %+v and %v", u, err)
	}
}

type withAddressesOf struct {
	net.Conn
	other net.Conn
}

func (c withAddressesOf) LocalAddr() net.Addr  { return c.other.LocalAddr() }
func (c withAddressesOf) RemoteAddr() net.Addr { return c.other.RemoteAddr() }
