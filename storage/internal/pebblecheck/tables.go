package pebblecheck

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// checkTablesAndOptions lets pebble parse the OPTIONS file, and compare the tables' names and sizes with the MANIFEST.
func (d *Database) checkTablesAndOptions() error {
	db, err := pebble.Open(d.dir, &pebble.Options{FS: trialFS{d.fs}, ReadOnly: true, Logger: silentLogger{}})
	if err != nil {
		return asDamage("the tables or the OPTIONS file", err)
	}
	return db.Close()
}

// trialFS is the file system for a read-only test opening of the database. It hides the WALs, because their replay is slow. It
// also creates no lock file.
type trialFS struct{ vfs.FS }

func (fs trialFS) List(dir string) ([]string, error) {
	names, err := fs.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, walFiles.suffix) }), err
}

func (trialFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

type silentLogger struct{}

func (silentLogger) Infof(string, ...any)              {}
func (silentLogger) Errorf(string, ...any)             {}
func (silentLogger) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// CheckTable reads a whole table, and returns storage.ErrCorrupt if it is damaged. It ignores files of other kinds.
func CheckTable(fs vfs.FS, path string) error {
	name := fs.PathBase(path)
	if _, ok := tableFiles.number(name); !ok {
		return nil
	}
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	table, err := sstable.NewReader(context.Background(), readable, pebble.DefaultOptions().MakeReaderOptions())
	if err != nil {
		return errors.Join(asDamage(name, err), readable.Close())
	}
	return errors.Join(asDamage(name, table.ValidateBlockChecksums()), table.Close())
}
