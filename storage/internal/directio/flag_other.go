//go:build !linux

package directio

import "errors"

func setDirect(uintptr, bool) error { return errors.ErrUnsupported }
