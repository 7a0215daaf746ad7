package localuser

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
)

// No connection is accepted before Dial returns, as at a broker that does not serve yet.
func TestDialChecksTheOwner(t *testing.T) {
	self := ByID(os.Geteuid())
	for _, address := range []string{"127.0.0.1:0", ":0"} {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		_, port, _ := net.SplitHostPort(l.Addr().String())
		_, err = Dial(t.Context(), "localhost:"+port, User{ID: self.ID + 1})
		if other, _ := errors.AsType[OtherUserError](err); other.Found != self {
			t.Fatalf("%s of another user: got %v", address, err)
		}
		if nc, err := l.Accept(); err != nil {
			t.Fatal(err)
		} else if sent, err := io.ReadAll(nc); len(sent) > 0 || err != nil {
			t.Errorf("%s: the other user got %q and %v", address, sent, err)
		}
		nc, err := Dial(t.Context(), ":"+port, self)
		if err != nil {
			t.Fatalf("%s: %v", address, err)
		}
		nc.Close()
	}
}

func TestNetlinkAndTablesFindTheSameListener(t *testing.T) {
	for _, c := range []struct {
		network, address, target string
		isWildcard               bool
	}{
		{"tcp", "127.0.0.1:0", "127.0.0.1", false}, {"tcp4", ":0", "127.0.0.1", true}, {"tcp", ":0", "127.0.0.1", true},
		{"tcp", ":0", "::1", true}, {"tcp", "[::1]:0", "::1", false},
	} {
		probe, err := net.Listen("tcp", net.JoinHostPort(c.target, "0"))
		if err != nil { // IPv6 is off
			continue
		}
		probe.Close()
		l, err := net.Listen(c.network, c.address)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		at := netip.AddrPortFrom(netip.MustParseAddr(c.target), addressOf(l.Addr()).Port())
		asked, err := askNetlink(socket{at, netip.AddrPortFrom(at.Addr(), 0)})
		searched, exists := searchListening(at)
		if err != nil || !exists || asked != searched || asked.IsWildcard != c.isWildcard || asked.uid != os.Geteuid() {
			t.Errorf("%v: netlink has %+v (%v), and the tables have %+v", c, asked, err, searched)
		}
	}
}
