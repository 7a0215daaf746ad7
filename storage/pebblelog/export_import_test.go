package pebblelog

import (
	"errors"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
)

// TestExportAndImport writes during the export, and cuts the power after the import.
func TestExportAndImport(t *testing.T) {
	b := mustOpen(t, "source", smallOptions(vfs.NewMem()))
	defer b.Close()
	log, d := openShard(t, b, 1)
	for i := range 30 {
		d.Append(t, log, stepRecords(i))
	}
	end := log.End()
	d.Wait(t, end)
	want := latestOf(t, b)

	fs := vfs.NewCrashableMem()
	r, err := BeginRestore(fs, "/top/data")
	if err != nil {
		t.Fatal(err)
	}
	err = r.Import(func(add func(key, value []byte) error) error {
		return b.Export(add, func(percent int) {
			d.Append(t, log, stepRecords(30+percent))
			d.Wait(t, log.End())
		})
	})
	if err := errors.Join(err, r.Commit(), r.Close()); err != nil {
		t.Fatal(err)
	}
	restored := mustOpen(t, "/top/data", smallOptions(fs.CrashClone(vfs.CrashCloneCfg{})))
	defer restored.Close()
	if got, err := restored.DurableEnd(1); got != end {
		t.Errorf("the log ends at %d, want %d: %v", got, end, err)
	}
	if got := latestOf(t, restored); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func latestOf(t *testing.T, b *Backend) map[string]string {
	all := map[string]string{}
	err := b.Latest(1, func(_ storage.Offset, r storage.Record) error {
		all[string(r.Key)] = string(r.Value)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestInterruptedRestoreFromItself interrupts a recovery after every change. The folder is the only copy of its records.
func TestInterruptedRestoreFromItself(t *testing.T) {
	restore := func(fs vfs.FS) error {
		r, err := BeginRestore(fs, "top/data")
		if err != nil {
			return err
		}
		if _, err = r.Copy("top/data"); err == nil {
			err = r.Commit()
		}
		return errors.Join(err, r.Close())
	}
	for changes, isDone := 0, false; !isDone; changes++ {
		fs := vfs.NewMem()
		b := mustOpen(t, "top/data", smallOptions(fs))
		log, d := openShard(t, b, 1)
		d.Append(t, log, stepRecords(1))
		d.Wait(t, log.End())
		want := latestOf(t, b)
		err := b.Close()
		isDone = restore(&cutFS{fs, changes}) == nil
		if err := errors.Join(err, restore(fs)); err != nil {
			t.Fatalf("after %d changes: %v", changes, err)
		}
		b = mustOpen(t, "top/data", smallOptions(fs))
		if got, err := latestOf(t, b), b.Close(); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("after %d changes: got %v, want %v: %v", changes, got, want, err)
		}
	}
}
