package liveness

import (
	"cmp"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

const (
	tcpRTOMaxMs    = 44 // TCP_RTO_MAX_MS, since Linux 6.15
	maxBackoffMs   = 2000
	maxRetransmits = 6   // this many retransmissions take at least seven seconds
	maxProbes      = 127 // the kernel's maximum, so that silenceWatch, not the kernel, ends the connection
)

func silenceOf(socket *net.TCPConn) (s silence, err error) {
	err = control(socket, func(fd int) error {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return err
		}
		s = silenceIn(info)
		return nil
	})
	return s, err
}

func silenceIn(info *unix.TCPInfo) silence {
	if info.State == unix.BPF_TCP_CLOSE { // the peer has answered with a reset, but the kernel still counts the probe as unanswered
		return silence{}
	}
	if info.Retransmits >= maxRetransmits && info.Snd_wnd > 0 {
		// The peer's receive window is open, but our packets do not reach the peer. Packets may be lost in that direction only,
		// so the peer's own retransmissions may still arrive. They must not count as an answer, so measure the silence from the
		// peer's last new data.
		//
		// Before Linux 6.15, it takes 13 s to reach maxRetransmits. Before Linux 5.4, the kernel does not report the window.
		return silence{length: time.Duration(info.Last_data_recv) * time.Millisecond, isAckDue: true}
	}
	// Unacked > 0 alone does not prove that the peer is silent. A peer that has shrunk its window answers retransmissions, but
	// does not accept their data.
	hasSentSinceAck := info.Unacked > 0 && info.Last_data_sent < info.Last_ack_recv
	return silence{
		length:   time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond,
		isAckDue: info.Probes > 0 || hasSentSinceAck,
	}
}

// limitBackoff makes the kernel send frequent probes while the peer's receive window is full. Older kernels double the pause
// between probes up to two minutes. So they are slow to notice a peer that vanishes after it has read nothing for a long time.
func limitBackoff(socket *net.TCPConn) (restore func()) {
	var usual int
	err := control(socket, func(fd int) (err error) {
		usual, err = unix.GetsockoptInt(fd, unix.IPPROTO_TCP, tcpRTOMaxMs)
		return err
	})
	if err != nil {
		return func() {}
	}
	set := func(ms int) { // fails only if the connection is closed
		_ = control(socket, func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, tcpRTOMaxMs, ms) })
	}
	set(min(usual, maxBackoffMs))
	return func() { set(usual) }
}

func control(socket *net.TCPConn, call func(fd int) error) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var callErr error
	err = raw.Control(func(fd uintptr) { callErr = call(int(fd)) })
	return cmp.Or(err, callErr)
}
