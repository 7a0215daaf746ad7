package kafka

import (
	"net"

	"golang.org/x/sys/unix"
)

// limitUnsent limits how many bytes of responses may wait unsent in a client's socket. Bytes in flight do not count, so a distant
// client keeps its throughput. The argument client may be nil.
func limitUnsent(client *net.TCPConn, bytes int) {
	if client == nil {
		return
	}
	if raw, err := client.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // a failure only costs memory
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
		})
	}
}
