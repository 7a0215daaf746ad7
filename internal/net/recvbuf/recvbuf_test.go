package recvbuf

import "testing"

const mib = 1 << 20

// fakeSocket triples its buffer with each read, until the buffer has the size that the link needs.
type fakeSocket struct {
	*Buffer
	bytes, needed     int64
	isLocked, isOld   bool
	hasDroppedPackets bool
	earlier           int64 // the size before the latest read
}

func newFakeSocket(b *Budget, needed int64, isOld bool) *fakeSocket {
	s := &fakeSocket{bytes: 128 << 10, needed: needed, isOld: isOld}
	s.Buffer = &Buffer{budget: b, socket: s}
	return s
}

func (s *fakeSocket) size() int64 { return s.bytes }

func (s *fakeSocket) freeze(isFrozen bool) {
	if !s.isOld {
		s.isLocked = isFrozen
	}
}

func (s *fakeSocket) shrink(size int64) {
	s.bytes, s.isLocked, s.hasDroppedPackets = size, true, s.hasDroppedPackets || size < s.earlier
}

func (s *fakeSocket) read(times int) {
	for range times {
		s.earlier = s.bytes
		if !s.isLocked {
			s.bytes = min(3*s.bytes, s.needed)
		}
		s.NoteRead(checkBytes)
	}
}

func TestBuffersStayWithinTheBudget(t *testing.T) {
	const count, limit = 1000, 128 * mib
	for _, isOld := range []bool{false, true} {
		for _, readsAtOnce := range []int{1, 10} {
			budget := NewBudget(limit)
			var all []*fakeSocket
			for range count {
				all = append(all, newFakeSocket(budget, 32*mib, isOld))
			}
			for range 10 {
				for _, s := range all {
					s.read(readsAtOnce)
				}
			}
			var sum int64
			for _, s := range all {
				sum += s.bytes
				if s.bytes < Base || s.hasDroppedPackets {
					t.Fatalf("a buffer has %d bytes, and has dropped packets: %t", s.bytes, s.hasDroppedPackets)
				}
				s.Release()
				s.read(1)
			}
			if sum > limit+count*Base || budget.unused.Load() != limit {
				t.Errorf("old kernel %t: the buffers had %d MiB, and %d bytes are unused afterwards", isOld, sum/mib, budget.unused.Load())
			}
		}
	}
}

func TestFirstSocketsLeaveRoom(t *testing.T) {
	budget := NewBudget(128 * mib)
	for range 10 {
		newFakeSocket(budget, 32*mib, false).read(10)
	}
	late := newFakeSocket(budget, 2*mib, false)
	late.read(10)
	if late.bytes != late.needed {
		t.Errorf("the buffer has %d bytes, want %d", late.bytes, late.needed)
	}
}

func TestBufferGrowsAgainWhenOthersClose(t *testing.T) {
	budget := NewBudget(128 * mib)
	var others []*fakeSocket
	for i := range 1000 {
		others = append(others, newFakeSocket(budget, 32*mib, false))
		others[i].read(10)
	}
	s := newFakeSocket(budget, 8*mib, false)
	s.read(10)
	if s.bytes != Base {
		t.Errorf("the buffer has %d bytes, want %d", s.bytes, Base)
	}
	for _, other := range others {
		other.Release()
	}
	s.read(10)
	if s.bytes != s.needed {
		t.Errorf("the buffer has %d bytes, want %d", s.bytes, s.needed)
	}
}

func TestMoveTo(t *testing.T) {
	const limit = 128 * mib
	from, to := NewBudget(limit), NewBudget(limit)
	s := newFakeSocket(from, Base+mib, false)
	s.read(5)
	s.MoveTo(to)
	if from.unused.Load() != limit || to.unused.Load() != limit-mib {
		t.Errorf("the budgets have %d and %d unused bytes", from.unused.Load(), to.unused.Load())
	}
	s.Release()
	if to.unused.Load() != limit {
		t.Errorf("%d bytes are unused after the release", to.unused.Load())
	}
}
