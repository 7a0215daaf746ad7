package datafolder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Protect removes other users' permissions on kcoord's subfolders. New files are private anyway, because of kcoord's umask. The
// data folder itself keeps its mode, because it may have other uses.
func Protect(folder string) (failed error) {
	kept, _ := fs.Glob(os.DirFS(folder), LogFolder+".*") // old logs that a restore has renamed and kept
	for _, name := range append(kept, LogFolder, DowngradesFolder, EmbeddedFolder) {
		path := filepath.Join(folder, name)
		info, err := os.Stat(path)
		if err == nil && info.Mode()&0o077 != 0 {
			err = os.Chmod(path, info.Mode()&^0o077)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}
