package localuser

import (
	"bufio"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Socket is a socket of this machine. Two values are equal only if they describe the same socket.
type Socket struct {
	IsWildcard bool // it listens on all addresses
	uid        int
	inode      uint64
}

// BelongsTo returns an OtherUserError if the socket has another owner.
func (s Socket) BelongsTo(u User) error {
	if s.uid != u.ID {
		return OtherUserError{ByID(s.uid), u}
	}
	return nil
}

// ListeningAt returns the socket that would get a connection to an address of this machine, or false if there is none.
func ListeningAt(address string) (_ Socket, exists bool) {
	at, err := net.ResolveTCPAddr("tcp", withoutWildcard(address))
	if err != nil {
		return Socket{}, false
	}
	return socketAt(addressOf(at))
}

func socketAt(at netip.AddrPort) (_ Socket, exists bool) {
	s, err := askNetlink(socket{at, netip.AddrPortFrom(at.Addr(), 0)}) // only a listening socket has the remote port 0
	if errors.Is(err, errors.ErrUnsupported) {
		return searchListening(at)
	}
	return s, err == nil
}

// searchListening finds the socket that listens at an address. If several sockets match, it picks the one that the kernel would.
func searchListening(at netip.AddrPort) (_ Socket, exists bool) {
	all := map[netip.Addr]Socket{}
	readListening("/proc/net/tcp", at.Port(), all)
	readListening("/proc/net/tcp6", at.Port(), all)
	candidates := []netip.Addr{at.Addr(), netip.IPv4Unspecified(), netip.IPv6Unspecified()}
	if at.Addr().Is6() {
		candidates = slices.Delete(candidates, 1, 2)
	}
	for _, ip := range candidates {
		if s, ok := all[ip]; ok {
			return s, true
		}
	}
	return Socket{}, false
}

// readListening reads a file such as /proc/net/tcp, and adds the sockets that listen on a port to the map. The file lists the
// listening sockets first, so readListening stops after them, however many connections follow. Package procfs would read the
// whole file.
func readListening(file string, port uint16, all map[netip.Addr]Socket) {
	f, err := os.Open(file)
	if err != nil { // IPv6 is off
		return
	}
	defer f.Close()
	const local, state, uid, inode, listens = 1, 3, 7, 9, "0A"
	lines := bufio.NewScanner(f)
	for lines.Scan(); lines.Scan(); { // the first line has the headings
		row := strings.Fields(lines.Text())
		if len(row) <= inode || row[state] != listens {
			return
		}
		at := parseHex(row[local])
		id, idErr := strconv.Atoi(row[uid])
		number, numberErr := strconv.ParseUint(row[inode], 10, 64)
		if at.Port() == port && idErr == nil && numberErr == nil {
			all[at.Addr()] = Socket{at.Addr().IsUnspecified(), id, number}
		}
	}
}

// parseHex reads an address such as 0100007F:2385, whose words have the machine's byte order.
func parseHex(text string) netip.AddrPort {
	host, port, _ := strings.Cut(text, ":")
	var raw []byte
	for ; len(host) >= 8; host = host[8:] {
		word, _ := strconv.ParseUint(host[:8], 16, 32)
		raw = binary.NativeEndian.AppendUint32(raw, uint32(word))
	}
	ip, _ := netip.AddrFromSlice(raw)
	number, _ := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(ip.Unmap(), uint16(number))
}
