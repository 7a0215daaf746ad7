//go:build !linux

package splice

import (
	"errors"
	"net"
)

func openPipe() *Pipe { return nil }
func (*Pipe) close()  {}

// From never returns a pipe on this system.
func From(*net.TCPConn, int) (*Pipe, error) { return nil, nil }

// To always fails on this system.
func (*Pipe) To(*net.TCPConn) (int, error) { return 0, errors.ErrUnsupported }
