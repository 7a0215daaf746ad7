//go:build !linux

package liveness

import (
	"errors"
	"net"
)

// maxProbes is the number of unanswered keep-alive probes after which the kernel ends an idle connection. It is chosen so that
// this happens just after maxSilence.
const maxProbes = 9

func silenceOf(*net.TCPConn) (silence, error) { return silence{}, errors.ErrUnsupported }

func limitBackoff(*net.TCPConn) (restore func()) { return func() {} }
