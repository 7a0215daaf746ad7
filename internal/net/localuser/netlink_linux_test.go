package localuser

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
)

// Under the systemd unit, only the tables are available.
func TestNetlinkAndTablesAgree(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", ":0"} {
		client, server := connect(t, address)
		for _, nc := range []net.Conn{client, server} {
			s := socket{addressOf(nc.LocalAddr()), addressOf(nc.RemoteAddr())}
			if found, err := askNetlink(s); err != nil || found.uid != os.Geteuid() {
				t.Errorf("%s: netlink returns %+v and %v", address, found, err)
			}
			id, err := searchTables(s)
			for tries := 0; err != nil && tries < 10; tries++ { // a search can miss a socket
				id, err = searchTables(s)
			}
			if err != nil || id != os.Geteuid() {
				t.Errorf("%s: the tables have %d and %v", address, id, err)
			}
		}
	}
}

func TestListenerIsNoConnection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if found, err := askNetlink(socket{addressOf(l.Addr()), netip.MustParseAddrPort("127.0.0.1:9")}); !errors.Is(err, ErrUnknown) {
		t.Errorf("got %+v and %v", found, err)
	}
}
