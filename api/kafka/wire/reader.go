package wire

import (
	"cmp"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/kcoord/kcoord/internal/net/shortio"
)

// Sizes of a connection's read buffer.
const (
	smallBuffer = 256      // used until the connection has sent a longer request
	usedBuffer  = 4 << 10  // the first buffer for longer requests
	largeBuffer = 64 << 10 // larger buffers are released after the request
)

// Reader reads frames, which start with their length. The bytes that it returns are valid until the next call.
type Reader struct {
	Src      io.Reader
	Activity *atomic.Uint64      // counts reads, so that idle connections can be found
	Memory   *semaphore.Weighted // limits the large buffers of all connections; nil: no limit
	OnRead   func(bytes int)     // called after each read that has returned bytes; may be nil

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
	got, err := r.read(r.buf[r.end:])
	r.end += got
	return err
}

// read waits until Src has bytes, and reads them into b. It returns either bytes or an error.
func (r *Reader) read(b []byte) (int, error) {
	got, err := r.in.Read(r.source(), b)
	if got == 0 {
		return 0, cmp.Or(err, io.ErrNoProgress)
	}
	r.noteRead(got)
	return got, nil
}

func (r *Reader) noteRead(bytes int) {
	r.Activity.Add(1)
	if r.OnRead != nil {
		r.OnRead(bytes)
	}
}

// source returns the socket behind Src if Src is a plaintext connection, and otherwise Src itself.
func (r *Reader) source() io.Reader {
	if socket := bareSocket(r.Src); socket != nil {
		return socket
	}
	return r.Src
}

// makeRoom moves the unconsumed bytes to the start of the buffer. If they fill more than half of the buffer, it moves them to a
// larger buffer instead.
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

// HasArrivedAfter reports whether more than n unconsumed bytes have arrived. It does not wait. The caller must have got the first
// n bytes from Peek.
func (r *Reader) HasArrivedAfter(n int) bool {
	if r.end-r.start == n && (r.end < len(r.buf) || r.makeRoom() == nil) {
		r.end += r.readArrived(r.buf[r.end:])
	}
	return r.end-r.start > n
}

// readArrived reads the bytes that have already arrived. It does not wait for more, so that slow senders do not occupy a large
// buffer. It does not report an error or the end of the stream: the next ordinary read does that.
func (r *Reader) readArrived(b []byte) (n int) {
	if tls, ok := r.Src.(interface{ ReadArrived([]byte) int }); ok {
		n = tls.ReadArrived(b)
	} else {
		n = r.in.ReadArrived(r.source(), b)
	}
	if n > 0 {
		r.noteRead(n)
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

// tooLarge returns the error for a frame whose length prefix exceeds the limit. It checks whether these four bytes are really the
// start of TLS or HTTP.
func tooLarge(b []byte) error {
	switch {
	case b[0] == 0x16 && b[1] == 3: // a handshake of SSL 3 or TLS
		return errTLS
	case slices.Contains([]string{"GET ", "POST", "PUT ", "HEAD", "PRI "}, string(b[:4])): // PRI is HTTP/2
		return errHTTP
	}
	return ErrTooLarge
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
