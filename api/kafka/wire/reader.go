package wire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sync/semaphore"

	"github.com/kcoord/kcoord/internal/nowait"
	"github.com/kcoord/kcoord/internal/shortio"
)

// Sizes of a connection's read buffer.
const (
	smallBuffer = 256      // used until the connection has sent a longer request
	usedBuffer  = 4 << 10  // the first buffer for longer requests
	largeBuffer = 64 << 10 // larger buffers are released after the request
	maxCopy     = 1 << 20  // how much StreamTo copies at a time without the buffer
)

// Reader reads frames, which start with their length. The bytes that it returns are valid until the next call.
type Reader struct {
	Src      io.Reader
	Activity *atomic.Uint64      // counts reads, so that idle connections can be found
	Memory   *semaphore.Weighted // limits the large buffers of all connections; nil: no limit

	socket   nowait.Socket
	short    shortio.Socket
	buf      []byte
	start    int // index of the first byte in buf that is not consumed
	end      int
	first    [smallBuffer]byte
	reserved int64 // bytes of Memory that are reserved for buf
}

// Peek returns the next n bytes without consuming them. The buffer grows with the bytes that have arrived, not with n.
func (r *Reader) Peek(n int) ([]byte, error) {
	for r.end-r.start < n {
		if err := r.fill(n); err != nil {
			return nil, err
		}
	}
	return r.buf[r.start : r.start+n], nil
}

// fill makes room in the buffer and reads once. The caller needs n bytes in total.
func (r *Reader) fill(n int) error {
	switch {
	case r.buf == nil:
		r.buf = r.first[:]
	case r.start == r.end:
		r.start, r.end = 0, 0
		if n < smallBuffer && len(r.buf) > largeBuffer {
			releaseReadBuffer(r.buf)
			r.buf = r.first[:]
			_ = r.reserve(0) // a smaller reservation cannot fail
		}
	}
	if r.end == len(r.buf) {
		if err := r.makeRoom(); err != nil {
			return err
		}
	}
	got, err := r.short.Read(r.Src, r.buf[r.end:])
	r.end += got
	if got > 0 {
		r.Activity.Add(1)
		return nil
	}
	if err == nil {
		err = io.ErrNoProgress
	}
	return err
}

// makeRoom moves the bytes to the start of the buffer, or to a larger one if they fill more than half of it.
func (r *Reader) makeRoom() error {
	from, to := r.buf, r.buf
	if r.end-r.start > len(from)/2 {
		size := max(2*len(from), usedBuffer)
		if err := r.reserve(size); err != nil {
			return err
		}
		to = newReadBuffer(size)
	}
	r.end = copy(to, from[r.start:r.end])
	if r.buf, r.start = to, 0; len(to) > len(from) {
		releaseReadBuffer(from)
	}
	return nil
}

// HasBuffered reports whether bytes have been read that are not consumed.
func (r *Reader) HasBuffered() bool { return r.start < r.end }

// HasArrived reports whether the next read would return at once with bytes. It does not wait.
func (r *Reader) HasArrived() bool {
	if !r.HasBuffered() {
		r.start, r.end = 0, r.readArrived(r.buf)
	}
	return r.HasBuffered()
}

// readArrived reads bytes that have already arrived, without waiting for more. So slow senders do not occupy a large
// buffer. It leaves errors and the end of the stream to the next ordinary read.
func (r *Reader) readArrived(b []byte) (n int) {
	if tls, ok := r.Src.(interface{ ReadArrived([]byte) int }); ok {
		n = tls.ReadArrived(b)
	} else {
		n = r.socket.Read(r.Src, b)
	}
	if n > 0 {
		r.Activity.Add(1)
	}
	return n
}

// Discard consumes n bytes that Peek has returned.
func (r *Reader) Discard(n int) { r.start += n }

// Release lets other connections use the buffer. The reader must not be used afterwards.
func (r *Reader) Release() {
	releaseReadBuffer(r.buf)
	r.buf, r.start, r.end = nil, 0, 0
	_ = r.reserve(0)
}

// FrameSize reads the length of the next frame. It returns an error if this length exceeds the limit.
func (r *Reader) FrameSize(limit int) (int, error) {
	b, err := r.Peek(4)
	if err != nil {
		return 0, err
	}
	n := int32(binary.BigEndian.Uint32(b))
	switch {
	case n <= 0:
		return int(n), ErrNegativeSize
	case int(n) > limit:
		return int(n), tooLarge(b)
	}
	r.Discard(4)
	return int(n), nil
}

// tooLarge explains a large length. Its four bytes may be the start of another protocol.
func tooLarge(b []byte) error {
	switch {
	case b[0] == 0x16 && b[1] == 3: // a handshake of SSL 3 or TLS
		return errTLS
	case slices.Contains([]string{"GET ", "POST", "PUT ", "HEAD", "PRI "}, string(b[:4])): // PRI is HTTP/2
		return errHTTP
	}
	return ErrTooLarge
}

// WriteError is an error of the destination that StreamTo writes to. If it is unknown whether the source or the
// destination has failed, the error is a WriteError, too.
type WriteError struct{ Err error }

func (e *WriteError) Error() string { return e.Err.Error() }
func (e *WriteError) Unwrap() error { return e.Err }

// StreamTo writes the bytes in prefix and then the next n bytes of the source to dst. Long frames do not go through the
// buffer.
func (r *Reader) StreamTo(dst io.Writer, prefix []byte, n int) error {
	for n > 0 || len(prefix) > 0 {
		if !r.HasBuffered() && len(prefix) == 0 {
			if n > largeBuffer {
				got, err := r.copyTo(dst, n)
				if n -= got; err != nil {
					return err
				}
				continue
			}
			if err := r.fill(n); err != nil {
				return err
			}
		}
		got, err := r.writeArrived(dst, prefix, n)
		if err != nil {
			return &WriteError{Err: err}
		}
		n, prefix = n-got, nil
	}
	return nil
}

// maxSplices limits the concurrent uses of splice(2) in the process. Each holds a pipe while it waits for a slow peer,
// and a pipe takes two file descriptors and up to 1 MiB of the kernel's memory.
const maxSplices = 32

var splices = semaphore.NewWeighted(maxSplices)

// bareSocket returns the socket of a plaintext connection, or nil. Package net cannot splice from a wrapper.
func bareSocket(src io.Reader) *net.TCPConn {
	switch src := src.(type) {
	case *net.TCPConn:
		return src
	case interface{ Socket() *net.TCPConn }:
		return src.Socket()
	}
	return nil
}

// copyTo copies up to n bytes from the source to dst. Between two sockets, Linux does this with splice(2).
func (r *Reader) copyTo(dst io.Writer, n int) (int, error) {
	var src io.Reader
	socket := bareSocket(r.Src)
	_, isToSocket := dst.(syscall.Conn)
	maySplice := socket != nil && isToSocket && splices.TryAcquire(1)
	if maySplice {
		defer splices.Release(1)
		src = socket
	} else {
		src = struct{ io.Reader }{r.Src} // hides a socket from package net
	}
	got, err := io.CopyN(dst, src, int64(min(n, maxCopy)))
	r.Activity.Add(1)
	if err != nil && !errors.Is(err, io.EOF) {
		err = &WriteError{Err: err}
	}
	return int(got), err
}

// arrivedBuffers contains buffers for the end of a frame, if the read buffer has no room for it.
var arrivedBuffers = sync.Pool{New: func() any { return new([largeBuffer]byte) }}

// writeArrived writes prefix, and as many of the next n bytes as have already arrived. It uses a single write, so that
// the receiver wakes up once for a frame and not once for each buffer.
func (r *Reader) writeArrived(dst io.Writer, prefix []byte, n int) (int, error) {
	b := r.buf[r.start:r.end]
	if len(b) > n {
		b = b[:n]
	}
	r.Discard(len(b))
	if rest := n - len(b); rest > 0 && rest <= largeBuffer {
		more := arrivedBuffers.Get().(*[largeBuffer]byte)
		defer arrivedBuffers.Put(more)
		got := r.readArrived(more[:rest])
		return len(b) + got, writeAll(dst, prefix, b, more[:got])
	}
	return len(b), writeAll(dst, prefix, b)
}

// writeAll writes several buffers, with as few system calls as possible.
func writeAll(dst io.Writer, all ...[]byte) error {
	bufs := slices.DeleteFunc(net.Buffers(all), func(b []byte) bool { return len(b) == 0 })
	if len(bufs) == 1 {
		_, err := dst.Write(bufs[0])
		return err
	}
	if _, isSocket := dst.(syscall.Conn); isSocket { // a *net.TCPConn, or a type that embeds one
		_, err := bufs.WriteTo(dst)
		return err
	}
	w := recordWriters.Get().(*bufio.Writer)
	defer recordWriters.Put(w)
	defer w.Reset(nil)
	w.Reset(dst)
	_, _ = bufs.WriteTo(w) // Flush returns the error
	return w.Flush()
}

// recordWriters gather short buffers into one TLS record.
var recordWriters = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 16<<10) }}
