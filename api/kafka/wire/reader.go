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

	"github.com/kcoord/kcoord/internal/shortio"
	"github.com/kcoord/kcoord/internal/splice"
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

	in, out  shortio.Socket // for Src, and for the destination of StreamTo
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
	got, err := r.in.Read(r.source(), r.buf[r.end:])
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

// source returns Src, or its bare socket.
func (r *Reader) source() io.Reader {
	if socket := bareSocket(r.Src); socket != nil {
		return socket
	}
	return r.Src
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
	r.buf, r.start = to, 0
	if len(to) > len(from) {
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

// HasArrivedAfter is like HasArrived for the bytes behind the next n, which Peek has returned.
func (r *Reader) HasArrivedAfter(n int) bool {
	if r.end-r.start == n && (r.end < len(r.buf) || r.makeRoom() == nil) {
		r.end += r.readArrived(r.buf[r.end:])
	}
	return r.end-r.start > n
}

// readArrived reads bytes that have already arrived, without waiting for more. So slow senders do not occupy a large
// buffer. It leaves errors and the end of the stream to the next ordinary read.
func (r *Reader) readArrived(b []byte) (n int) {
	if tls, ok := r.Src.(interface{ ReadArrived([]byte) int }); ok {
		n = tls.ReadArrived(b)
	} else {
		n = r.in.ReadArrived(r.source(), b)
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
				n -= got
				if err != nil {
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

// bareSocket returns the socket of a plaintext connection, or nil.
func bareSocket(conn any) *net.TCPConn {
	switch conn := conn.(type) {
	case *net.TCPConn:
		return conn
	case interface{ Socket() *net.TCPConn }:
		return conn.Socket()
	}
	return nil
}

// copyTo copies up to n bytes from the source to dst. Between two sockets it splices them, if a pipe is free.
func (r *Reader) copyTo(dst io.Writer, n int) (int, error) {
	defer r.Activity.Add(1)
	from, isSocket := r.source().(*net.TCPConn)
	if to := bareSocket(dst); isSocket && to != nil {
		pipe, err := splice.From(from, n)
		if err != nil {
			return 0, err
		}
		if pipe != nil {
			if n, err = pipe.To(to); err != nil {
				err = &WriteError{Err: err}
			}
			return n, err
		}
	}
	// The struct hides the socket from package net, which would splice with pipes beyond the limit.
	got, err := io.CopyN(dst, struct{ io.Reader }{r.Src}, int64(min(n, maxCopy)))
	if err != nil && !errors.Is(err, io.EOF) {
		err = &WriteError{Err: err}
	}
	return int(got), err
}

// gatherSize leaves room for a prefix before the longest frame that is not spliced.
const gatherSize = largeBuffer + usedBuffer

// gatherBuffers contains buffers that join a prefix, the buffered start of a frame, and its end.
var gatherBuffers = sync.Pool{New: func() any { return new([gatherSize]byte) }}

// writeArrived writes prefix, and as many of the next n bytes as have already arrived. It uses a single write, so that
// the receiver wakes up once for a frame and not once for each buffer.
func (r *Reader) writeArrived(dst io.Writer, prefix []byte, n int) (int, error) {
	b := r.buf[r.start:r.end]
	if len(b) > n {
		b = b[:n]
	}
	r.Discard(len(b))
	if len(prefix)+len(b) > gatherSize {
		return len(b), writeAll(dst, prefix, b)
	}
	buf := gatherBuffers.Get().(*[gatherSize]byte)
	defer gatherBuffers.Put(buf)
	end := len(append(append(buf[:0], prefix...), b...))
	if rest := n - len(b); rest > 0 && rest <= largeBuffer {
		end += r.readArrived(buf[end:min(end+rest, gatherSize)])
	}
	if socket := bareSocket(dst); socket != nil {
		dst = socket
	}
	_, err := r.out.Write(dst, buf[:end])
	return end - len(prefix), err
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
