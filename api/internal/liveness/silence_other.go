//go:build !linux

package liveness

import (
	"errors"
	"net"
)

func silenceOf(*net.TCPConn) (silence, error) { return silence{}, errors.ErrUnsupported }

func limitBackoff(*net.TCPConn) (restore func()) { return func() {} }
