package localuser

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// socketID is inet_diag_sockid of sock_diag(7).
type socketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	Interface             uint32
	Cookie                [8]byte
}

var netlinkHasWorked atomic.Bool

// askNetlink looks up one socket through netlink. This takes microseconds, no matter how many sockets are open. It returns
// errors.ErrUnsupported if the kernel or the systemd unit does not allow the query.
func askNetlink(s socket) (Socket, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return Socket{}, errors.ErrUnsupported
	}
	defer func() { _ = unix.Close(fd) }()
	question := struct {
		unix.NlMsghdr
		Family, Protocol, _, _ uint8
		States                 uint32
		socketID
	}{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP}
	question.NlMsghdr = unix.NlMsghdr{Len: uint32(binary.Size(question)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	question.Local, question.Remote = s.local.Addr().As16(), s.remote.Addr().As16() // in their IPv6 form, the addresses also match IPv4 sockets
	binary.BigEndian.PutUint16(question.LocalPort[:], s.local.Port())
	binary.BigEndian.PutUint16(question.RemotePort[:], s.remote.Port())
	binary.NativeEndian.PutUint64(question.Cookie[:], 1<<64-1) // INET_DIAG_NOCOOKIE

	var answer struct {
		unix.NlMsghdr
		Family, State, Timer, Retransmits uint8
		socketID
		Expires, Unread, Unsent, UID, Inode uint32
	}
	buffer, _ := binary.Append(nil, binary.NativeEndian, question)
	if unix.Sendto(fd, buffer, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}) != nil {
		return Socket{}, errors.ErrUnsupported
	}
	buffer = make([]byte, 1024)
	if _, _, err := unix.Recvfrom(fd, buffer, unix.MSG_DONTWAIT); err != nil { // no need to wait: the kernel answers before Sendto returns
		return Socket{}, errors.ErrUnsupported
	}
	_, _ = binary.Decode(buffer, binary.NativeEndian, &answer) // the buffer is large enough
	isFound := answer.Type == unix.SOCK_DIAG_BY_FAMILY
	if isFound {
		netlinkHasWorked.Store(true)
	} else if !netlinkHasWorked.Load() { // until a query has worked, the error may mean a missing kernel module instead of a missing socket
		return Socket{}, errors.ErrUnsupported
	}
	if !isFound || answer.Inode == 0 || answer.RemotePort != question.RemotePort { // if no connection matches, the kernel returns a listening socket
		return Socket{}, ErrUnknown
	}
	local := netip.AddrFrom16(answer.Local).Unmap() // wrong for IPv4, which fills only the first four bytes, but good enough to detect the wildcard
	return Socket{local.IsUnspecified(), int(answer.UID), uint64(answer.Inode)}, nil
}
