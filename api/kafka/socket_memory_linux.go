package kafka

import (
	"net"

	"golang.org/x/sys/unix"
)

// maxUnsent is near the default size of a broker's send buffer. Linux would keep 4 MiB for a client that stops reading, and a
// cgroup counts them.
const maxUnsent = 128 << 10

// limitUnsent limits the responses that wait in a client's socket. Bytes in flight do not count, so a distant client keeps its
// throughput.
func limitUnsent(client *net.TCPConn) {
	if raw, err := client.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // a failure only costs memory
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent)
		})
	}
}
