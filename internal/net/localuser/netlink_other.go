//go:build !linux

package localuser

import "errors"

func askNetlink(socket) (Socket, error) { return Socket{}, errors.ErrUnsupported }
