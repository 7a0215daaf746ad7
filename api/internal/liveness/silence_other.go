//go:build !linux

package liveness

import (
	"errors"
	"net"
)

// maxProbes lets the kernel end an idle connection just after maxSilence.
const maxProbes = 9

func silenceOf(*net.TCPConn) (silence, error) { return silence{}, errors.ErrUnsupported }

func limitBackoff(*net.TCPConn) (restore func()) { return func() {} }
