package pebblelog

import (
	"cmp"
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// importTableBytes is the size at which Import begins another table.
const importTableBytes = 8 << 20

// Import stages the keys and values of Backend.Export. The function read must pass them to add in their order.
func (r *Restoration) Import(read func(add func(key, value []byte) error) error) error {
	b := &Backend{dir: r.Staged(), opts: r.Options()}
	b.opts.setDefaults()
	o := b.pebbleOptions()
	o.FS = r.fs // Ingest compares file systems, and watchFS is not comparable
	o.EnsureDefaults()
	db, err := pebble.Open(r.fs.PathJoin(b.dir, dbFolder), o)
	if err != nil {
		return err
	}
	im := importer{r: r, options: o.MakeWriterOptions(0, db.TableFormat())}
	err = read(im.add)
	if err = cmp.Or(err, im.closeTable()); err == nil && len(im.paths) > 0 {
		err = db.Ingest(context.Background(), im.paths)
	}
	if err := cmp.Or(err, db.Close()); err != nil {
		return err
	}
	return r.MarkAlone()
}

// importer writes pebble's tables directly. That needs neither memtables nor compactions, and a full disk is not fatal.
type importer struct {
	r       *Restoration
	options sstable.WriterOptions
	paths   []string
	table   *sstable.Writer // nil between two tables
	size    int             // of the keys and values in table
}

func (im *importer) add(key, value []byte) error {
	if im.table == nil {
		fs := im.r.fs
		path := fs.PathJoin(im.r.Staged(), fmt.Sprintf("import-%d.sst", len(im.paths)))
		f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		im.table = sstable.NewWriter(objstorageprovider.NewFileWritable(f), im.options)
		im.paths = append(im.paths, path)
	}
	im.size += len(key) + len(value)
	if err := im.table.Set(key, value); err != nil || im.size < importTableBytes {
		return err
	}
	return im.closeTable()
}

func (im *importer) closeTable() (err error) {
	if im.table != nil {
		err = im.table.Close()
	}
	im.table, im.size = nil, 0
	return err
}
