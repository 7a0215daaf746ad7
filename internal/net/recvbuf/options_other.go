//go:build !linux

package recvbuf

import "net"

func optionsOf(*net.TCPConn) options { return nil }
