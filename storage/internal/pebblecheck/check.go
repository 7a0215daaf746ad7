package pebblecheck

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
)

// format is the only format of pebble that Check knows. All releases of kcoord write it.
const format = pebble.FormatTableFormatV6

// Database is a closed database that has passed Check.
type Database struct {
	fs       vfs.FS
	dir      string
	names    []string
	manifest manifest
}

// Check returns storage.ErrCorrupt if the closed database in a folder is damaged or missing, and storage.ErrFormat if it
// has a later format. It changes nothing.
func Check(fs vfs.FS, dir string) (*Database, error) {
	names, err := fs.List(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if len(names) == 0 {
		return nil, damaged("%s is gone", dir)
	}
	if found := newestFormat(names); found > uint64(format) {
		return nil, fmt.Errorf("%w: %s has pebble's format %d, this build knows format %d: start the release of kcoord that wrote it, or a newer one",
			storage.ErrFormat, dir, found, uint64(format))
	}
	d := &Database{fs: fs, dir: dir, names: names}
	number, err := d.readMarkers()
	if err == nil {
		err = d.readManifest(number)
	}
	if err == nil {
		err = d.checkWALs()
	}
	if err == nil {
		err = d.checkTablesAndOptions()
	}
	if err != nil {
		return nil, err
	}
	return d, nil
}

// newestFormat returns the highest format version in the names of pebble's marker files, or 0. Check needs it because pebble's
// own error for an unknown format looks the same as an error for damage.
func newestFormat(names []string) (newest uint64) {
	for _, name := range names {
		var sequence, version uint64
		if _, err := fmt.Sscanf(name, "marker.format-version.%d.%d", &sequence, &version); err == nil {
			newest = max(newest, version)
		}
	}
	return newest
}

// readMarkers returns the number of the current MANIFEST.
func (d *Database) readMarkers() (uint64, error) {
	desc, err := pebble.Peek(d.dir, d.fs)
	if err != nil {
		return 0, asDamage("the marker files", err)
	}
	number, ok := manifestFiles.number(d.fs.PathBase(desc.ManifestFilename))
	if !ok || desc.FormatMajorVersion != format {
		return 0, damaged("a marker file is missing, or has a wrong name")
	}
	return number, nil
}

func (d *Database) read(name string) ([]byte, error) {
	f, err := d.fs.Open(d.fs.PathJoin(d.dir, name))
	if err != nil {
		return nil, asDamage(name, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data := make([]byte, info.Size())
	_, err = io.ReadFull(f, data)
	return data, err
}

func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", storage.ErrCorrupt, fmt.Sprintf(format, args...))
}

func damagedAt(name string, offset int) error {
	return damaged("%s has a bad record at byte %d", name, offset)
}

// asDamage turns an error of pebble into storage.ErrCorrupt, because pebble does not mark every kind of damage as corruption. The
// error of a failed system call is returned unchanged, unless it says that a file is missing.
func asDamage(subject string, err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); err == nil || ok && !errors.Is(errno, os.ErrNotExist) {
		return err
	}
	first, _, _ := strings.Cut(err.Error(), "\n") // pebble prints a line for each missing table
	return damaged("%s: %s", subject, first)
}
