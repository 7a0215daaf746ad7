package pebblecheck

import (
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// DeleteObsoleteWALs deletes the WALs whose data is already flushed to tables. Pebble would delete them when it opens the
// database, but only after another flush. A full disk has no room for that flush.
func (d *Database) DeleteObsoleteWALs() error {
	obsolete := slices.DeleteFunc(walFiles.numbers(d.names), func(n uint64) bool { return n >= d.manifest.oldestWAL })
	if len(obsolete) == 0 {
		return nil
	}
	// Sync the MANIFEST and its marker file first, because a killed process may have left them unsynced. Without the sync, a
	// power failure could bring back an older MANIFEST, which still needs the WALs that are deleted below.
	err := d.syncManifest()
	for i := 0; i < len(obsolete) && err == nil; i++ {
		err = d.fs.Remove(d.fs.PathJoin(d.dir, walFiles.name(obsolete[i])))
	}
	return err
}

// Sync syncs the MANIFEST and the WALs that pebble will read, because a killed process may have left its last writes unsynced.
func (d *Database) Sync() error {
	err := d.syncManifest()
	for _, n := range walFiles.numbers(d.names) {
		if n >= d.manifest.oldestWAL {
			err = errors.Join(err, d.syncFile(walFiles.name(n)))
		}
	}
	return err
}

func (d *Database) syncManifest() error {
	return errors.Join(d.syncFile(manifestFiles.name(d.manifest.number)), syncAndClose(d.fs.OpenDir(d.dir)))
}

func (d *Database) syncFile(name string) error {
	return syncAndClose(d.fs.OpenReadWrite(d.fs.PathJoin(d.dir, name), vfs.WriteCategoryUnspecified))
}

func syncAndClose(f vfs.File, err error) error {
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
