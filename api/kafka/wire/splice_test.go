package wire

import (
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
)

// sourceSpy notes whether it could have spliced from its source.
type sourceSpy struct {
	io.Writer
	syscall.Conn
	sawSocket bool
}

func (s *sourceSpy) ReadFrom(src io.Reader) (int64, error) {
	limited := src.(*io.LimitedReader)
	_, s.sawSocket = limited.R.(*net.TCPConn)
	return limited.N, nil
}

func TestSplicesAreLimited(t *testing.T) {
	isSpliced := func() bool {
		var dst sourceSpy
		r := Reader{Src: new(net.TCPConn), Activity: new(atomic.Uint64)}
		err := r.StreamTo(&dst, nil, maxCopy)
		if err != nil {
			t.Fatal(err)
		}
		return dst.sawSocket
	}
	if !isSpliced() {
		t.Error("no splice below the limit")
	}
	isFree := splices.TryAcquire(maxSplices)
	if !isFree {
		t.Fatal("a finished splice still counts")
	}
	defer splices.Release(maxSplices)
	if isSpliced() {
		t.Error("a splice beyond the limit")
	}
}
