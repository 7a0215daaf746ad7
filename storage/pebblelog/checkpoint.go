package pebblelog

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
)

// partialSuffix marks a checkpoint that is incomplete.
const partialSuffix = ".partial"

// Checkpoint copies all durable records into a new data folder and returns its size. It fails if the folder exists.
// After a crash, the checkpoint is either complete or missing.
//
// Most of its files are hard links to files that never change. So a checkpoint is fast, and needs little space until
// the backend deletes those files.
//
// The checkpoint of a replica belongs to no quorum.
func (b *Backend) Checkpoint(dir string) (bytes int64, err error) {
	return b.CheckpointAndView(dir, func(pebble.Reader) error { return nil })
}

// CheckpointAndView is like Checkpoint. It also calls view while the database has exactly the checkpoint's content.
func (b *Backend) CheckpointAndView(dir string, view func(pebble.Reader) error) (bytes int64, err error) {
	if !b.beginUse() {
		return 0, fmt.Errorf("checkpoint: %w", storage.ErrClosed)
	}
	defer b.uses.Done()
	fs := b.opts.FS
	if _, err := fs.Stat(dir); err == nil {
		return 0, fmt.Errorf("checkpoint: %s: %w", dir, os.ErrExist)
	}
	partial := dir + partialSuffix // may exist after a crash
	if err := fs.RemoveAll(partial); err != nil {
		return 0, fmt.Errorf("checkpoint: %w", err)
	}
	err = makeFolder(fs, partial)
	if err == nil {
		_, err = beginFormat(fs, partial)
	}
	if err == nil {
		err = b.copyDatabase(fs.PathJoin(partial, dbFolder), view)
	}
	if err == nil {
		err = finishFormat(fs, partial)
	}
	if err == nil {
		bytes, err = sizeOf(fs, partial)
	}
	if err == nil {
		err = errors.Join(syncFolder(fs, partial), fs.Rename(partial, dir), syncFolder(fs, fs.PathDir(dir)))
	}
	if err != nil {
		return 0, fmt.Errorf("checkpoint: %w", errors.Join(err, fs.RemoveAll(partial)))
	}
	return bytes, nil
}

// copyDatabase copies pebble's database while nothing is written to its WAL. Pebble copies the WAL block by block. If
// the WAL grew meanwhile, the copy could miss the end of one block and contain the next block. To pebble this looks
// like a damaged disk, so it refuses to open the checkpoint.
func (b *Backend) copyDatabase(dir string, view func(pebble.Reader) error) error {
	if err := b.behind.End(); err != nil {
		return err
	}
	b.flushing.Lock()
	defer b.flushing.Unlock()
	if err := b.db.Flush(); err != nil { // this makes the WAL short, so that writes wait only for a moment
		return err
	}
	b.walCopy.Lock()
	defer b.walCopy.Unlock()
	return errors.Join(view(b.db), b.db.Checkpoint(dir, pebble.WithFlushedWAL()))
}

// RemovePartial removes incomplete checkpoints from the subfolders of a folder. Otherwise their hard links would keep
// files on the disk that the backend has deleted. Do not call it while a checkpoint is being written there.
func RemovePartial(fs vfs.FS, folder string) error {
	names, err := fs.List(folder)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		of := fs.PathJoin(folder, name)
		within, listErr := fs.List(of)
		if listErr != nil {
			continue // not a folder
		}
		for _, dir := range within {
			if strings.HasSuffix(dir, partialSuffix) {
				err = errors.Join(err, fs.RemoveAll(fs.PathJoin(of, dir)))
			}
		}
	}
	if err != nil {
		return fmt.Errorf("remove incomplete checkpoints: %w", err)
	}
	return nil
}

// sizeOf returns the total size of all files in a folder.
func sizeOf(fs vfs.FS, dir string) (int64, error) {
	names, err := fs.List(dir)
	if err != nil {
		return 0, err
	}
	var sum int64
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		info, err := fs.Stat(path)
		if err != nil {
			return 0, err
		}
		if !info.IsDir() {
			sum += info.Size()
			continue
		}
		within, err := sizeOf(fs, path)
		if err != nil {
			return 0, err
		}
		sum += within
	}
	return sum, nil
}
