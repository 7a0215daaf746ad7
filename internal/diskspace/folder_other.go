//go:build !linux

package diskspace

import (
	"errors"
	"os"
)

func allocate(*os.File, int64, int64) error { return errors.ErrUnsupported }

func hasHoles(os.FileInfo) bool { return false }

// LacksInodes reports false, because only Linux is checked.
func (Folder) LacksInodes() bool { return false }
