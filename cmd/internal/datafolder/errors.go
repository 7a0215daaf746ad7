package datafolder

import (
	"errors"
	"os"
	"syscall"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/storage"
)

// dataFolderError adds advice to an error from a file in the data folder. Errors of package storage do not need it, because they
// already contain advice.
func dataFolderError(err error) error {
	advice := "check the disk"
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		advice = "free some space on its disk"
	case errors.Is(err, syscall.EROFS), errors.Is(err, os.ErrPermission):
		advice = "kcoord needs write access: check the mount and the owner"
	case errors.Is(err, syscall.ENOTDIR), errors.Is(err, os.ErrNotExist):
		advice = "check the mount, and the path in --data"
	}
	return usererror.Errorf("the data folder: %w: %s", err, advice)
}

// OpenLogError handles an error that occurred while the log was opened. If the user can fix it, the result is a
// user error.
func OpenLogError(err error) error {
	for _, fixable := range []error{storage.ErrLocked, storage.ErrFormat, os.ErrPermission} {
		if errors.Is(err, fixable) {
			return usererror.Mark(err)
		}
	}
	return err
}

// OtherNodeError is the error for a setting quorum.node.id that differs from the id in the data folder.
func OtherNodeError(folder string, stored int32, configured int) error {
	return usererror.Errorf("the data folder %s belongs to node %d, but quorum.node.id is %d: set quorum.node.id=%[2]d, or correct --data", folder, stored, configured)
}
