package wire

import (
	"bufio"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"

	"github.com/kcoord/kcoord/internal/net/bulk"
	"github.com/kcoord/kcoord/internal/net/splice"
)

// shortCopy is the size of the small buffers for StreamTo, which are always available. Larger buffers come from package bulk.
const shortCopy = 32 << 10

var shortBuffers = sync.Pool{New: func() any { return new([shortCopy]byte) }}

// WriteError is an error of the destination that StreamTo writes to.
type WriteError struct{ Err error }

func (e *WriteError) Error() string { return e.Err.Error() }
func (e *WriteError) Unwrap() error { return e.Err }

// StreamTo writes the bytes in prefix and then the next n bytes of the source to dst. Long frames do not go through the
// reader's own buffer.
func (r *Reader) StreamTo(dst io.Writer, prefix []byte, n int) error {
	maySplice := bareSocket(r.Src) != nil && bareSocket(dst) != nil
	for n > 0 || len(prefix) > 0 {
		var got int
		var err error
		switch buffered := r.end - r.start; {
		case buffered == 0 && len(prefix) == 0 && n <= largeBuffer:
			err = r.fill(n)
		case buffered == 0 && len(prefix) == 0:
			got, err = r.copyTo(dst, n)
		case maySplice && n-buffered > largeBuffer:
			got, err = r.writeArrived(dst, prefix, buffered)
		default:
			got, err = r.writeArrived(dst, prefix, n)
		}
		if err != nil {
			return err
		}
		n, prefix = n-got, nil
	}
	return nil
}

// copyTo waits for the source, and copies up to n bytes to dst. Between two sockets it splices them, if a pipe is free.
func (r *Reader) copyTo(dst io.Writer, n int) (int, error) {
	defer r.Activity.Add(1)
	if from, to := bareSocket(r.Src), bareSocket(dst); from != nil && to != nil {
		pipe, err := splice.From(from, n)
		if err != nil {
			return 0, err
		}
		if pipe != nil {
			r.noteRead(pipe.Len())
			n, err = pipe.To(to)
			return n, writeError(err)
		}
	}
	first := shortBuffers.Get().(*[shortCopy]byte) // wait with a small buffer, so that an idle source does not occupy a large one
	defer shortBuffers.Put(first)
	got, err := r.read(first[:min(n, shortCopy)])
	if err != nil {
		return 0, err
	}
	more, err := r.writeArrived(dst, first[:got], n-got)
	return got + more, err
}

// writeArrived writes prefix, and as many of the next n bytes as have already arrived. It uses a single write, so that the
// receiver wakes up once per frame instead of once per buffer.
func (r *Reader) writeArrived(dst io.Writer, prefix []byte, n int) (int, error) {
	b := r.buf[r.start:min(r.end, r.start+n)]
	r.Discard(len(b))
	var buf []byte
	if len(prefix)+n > shortCopy && len(b) < n {
		if large := bulk.Take(); large != nil {
			defer large.Release()
			buf = large[:]
		}
	}
	if len(prefix)+len(b) >= max(len(buf), shortCopy) {
		return len(b), writeError(writeAll(dst, prefix, b))
	}
	if buf == nil {
		short := shortBuffers.Get().(*[shortCopy]byte)
		defer shortBuffers.Put(short)
		buf = short[:]
	}
	end := len(append(append(buf[:0], prefix...), b...))
	if len(b) < n {
		end += r.readArrived(buf[end:min(len(prefix)+n, len(buf))])
	}
	if socket := bareSocket(dst); socket != nil {
		dst = socket
	}
	_, err := r.out.Write(dst, buf[:end])
	return end - len(prefix), writeError(err)
}

// writeError wraps err in a WriteError. It returns nil if err is nil.
func writeError(err error) error {
	if err == nil {
		return nil
	}
	return &WriteError{Err: err}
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

// recordWriters is a pool of buffered writers. They combine short writes, so that TLS sends them as one record.
var recordWriters = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 16<<10) }}
