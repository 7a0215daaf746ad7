// Package directio writes a log file past the kernel's page cache.
//
// Pebble's WAL is synced after almost every write, and read only after a crash. The page cache is of no use for such a
// file, but it costs time: each sync must find and write the dirty pages, and a write into a recycled file may first
// have to read its page from the disk.
//
// A direct write consists of whole blocks. So each sync writes the last block again, filled up with zeros, as the page
// cache does. The file may be longer than its content, and its reader must take zeros for the end. Pebble does.
package directio

import (
	"errors"
	"syscall"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// blockSize is the alignment of direct writes, in the file and in memory.
	blockSize = 4 << 10
	// bufferSize is the largest write to the disk.
	bufferSize = 1 << 20
)

// Wrap returns a file that keeps written bytes in memory until it is synced, or until its buffer is full. The caller
// must write from the start of the file, only with Write, and on one goroutine at a time. If the file system has no
// direct writes, Wrap returns f itself.
func Wrap(f vfs.File) vfs.File {
	if fd := f.Fd(); fd == vfs.InvalidFd || setDirect(fd, true) != nil {
		return f
	}
	return &file{File: f, buf: alignedBuffer()}
}

type file struct {
	vfs.File
	buf     []byte // the file's content from the position in the field start onward
	start   int64  // a multiple of blockSize
	isDirty bool   // buf has bytes that were not written to the file
}

func alignedBuffer() []byte {
	b := make([]byte, bufferSize+blockSize)
	skip := int(-uintptr(unsafe.Pointer(&b[0])) % blockSize)
	return b[skip : skip : skip+bufferSize]
}

func (f *file) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		added := copy(f.buf[len(f.buf):cap(f.buf)], p[n:])
		f.buf, f.isDirty = f.buf[:len(f.buf)+added], true
		n += added
		if len(f.buf) == cap(f.buf) {
			err = f.flush()
		}
	}
	return n, err
}

// flush writes the buffer, and keeps its last block if that is incomplete.
func (f *file) flush() error {
	if !f.isDirty {
		return nil
	}
	blocks := f.buf[:(len(f.buf)+blockSize-1)/blockSize*blockSize]
	clear(blocks[len(f.buf):])
	_, err := f.WriteAt(blocks, f.start)
	// A direct write can fail because the disk needs larger blocks, or because a limit has cut the write short. An ordinary write
	// then succeeds, or fails with the real cause.
	if errors.Is(err, syscall.EINVAL) && setDirect(f.Fd(), false) == nil {
		_, err = f.WriteAt(blocks, f.start)
	}
	if err != nil {
		return err
	}
	complete := len(f.buf) / blockSize * blockSize
	f.buf = f.buf[:copy(f.buf, f.buf[complete:])]
	f.start, f.isDirty = f.start+int64(complete), false
	return nil
}

func (f *file) Sync() error {
	if err := f.flush(); err != nil {
		return err
	}
	return f.File.Sync()
}

// SyncData also syncs after a direct write, because the blocks may be in the disk's own cache.
func (f *file) SyncData() error {
	if err := f.flush(); err != nil {
		return err
	}
	return f.File.SyncData()
}

func (f *file) SyncTo(int64) (fullSync bool, err error) { return true, f.SyncData() }

func (f *file) Close() error { return errors.Join(f.flush(), f.File.Close()) }
