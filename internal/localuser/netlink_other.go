//go:build !linux

package localuser

import "errors"

func askNetlink(socket) (id int, err error) { return 0, errors.ErrUnsupported }
