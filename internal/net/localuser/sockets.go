package localuser

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/prometheus/procfs"
)

func addressOf(a net.Addr) netip.AddrPort { return parse(a.String()) }

func parse(address string) netip.AddrPort {
	at, _ := netip.ParseAddrPort(address) // an invalid address gives the zero value, which matches no socket
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}

type socket struct{ local, remote netip.AddrPort }

// isLocal reports whether both ends are on this machine.
func (s socket) isLocal() bool {
	return s.remote.Addr().IsLoopback() || s.remote.IsValid() && s.remote.Addr() == s.local.Addr()
}

// pauses lists the wait before each attempt to find a socket's owner. Retries are needed because a search can miss a socket while
// others open or close, and because a socket has no owner until its server has accepted it.
var pauses = []time.Duration{0, time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 250 * time.Millisecond}

func peerID(own, peer netip.AddrPort) (int, error) {
	if !(socket{own, peer}).isLocal() {
		return 0, ErrRemote
	}
	for _, pause := range pauses {
		time.Sleep(pause)
		s, err := askNetlink(socket{peer, own})
		if errors.Is(err, errors.ErrUnsupported) {
			s.uid, err = searchTables(socket{peer, own})
		}
		if err == nil {
			return s.uid, nil
		}
	}
	return 0, ErrUnknown
}

func searchTables(s socket) (int, error) {
	for _, t := range tables {
		if id, ok := t.currentOwners()[s]; ok {
			return id, nil
		}
	}
	return 0, ErrUnknown
}

// table is one of the kernel's lists of sockets. A search reads the whole list, and any local user can trigger a search. So only
// one search runs at a time, and all callers that have waited for it share its result.
type table struct {
	read func(procfs.FS) (procfs.NetTCP, error)

	mu     sync.Mutex
	began  time.Time      // when the latest search began
	owners map[socket]int // the result of the latest search: the user id of each socket
}

// Java uses IPv6 sockets for IPv4 addresses too, so an address does not show which table lists its socket.
//
//nolint:staticcheck // these tables are for processes without netlink
var tables = []*table{{read: procfs.FS.NetTCP}, {read: procfs.FS.NetTCP6}}

// currentOwners returns the user that owns each local socket. The result comes from a search that began after this call did, so
// it is never stale.
func (t *table) currentOwners() map[socket]int {
	asked := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.began.After(asked) {
		t.began = time.Now()
		t.owners = t.search()
	}
	return t.owners
}

// search returns the user that owns each socket whose two ends are on this machine. It leaves out sockets that no process holds.
// Such a socket has no inode, and the kernel may list it under the user 0.
func (t *table) search() map[socket]int {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil
	}
	rows, _ := t.read(proc) // empty after an error, as when IPv6 is off
	at := func(ip net.IP, port uint64) netip.AddrPort {
		address, _ := netip.AddrFromSlice(ip)
		return netip.AddrPortFrom(address.Unmap(), uint16(port))
	}
	owners := map[socket]int{}
	for _, row := range rows {
		if s := (socket{at(row.LocalAddr, row.LocalPort), at(row.RemAddr, row.RemPort)}); row.Inode != 0 && s.isLocal() {
			owners[s] = int(row.UID)
		}
	}
	return owners
}
