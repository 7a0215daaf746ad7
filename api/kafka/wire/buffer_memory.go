package wire

const (
	// freeBuffer is the size up to which a read buffer does not count against Reader.Memory.
	freeBuffer = 2 << 20
	// MaxBufferMemory limits the total size of all connections' read buffers that are larger than freeBuffer.
	MaxBufferMemory = 512 << 20
)

// reserve changes the memory reserved for the read buffer to fit a buffer of this size. If there is not enough memory, it returns
// an error at once. If it waited, connections could wait for each other's buffers forever.
func (r *Reader) reserve(size int) error {
	if r.Memory == nil || size <= freeBuffer && r.reserved == 0 {
		return nil
	}
	n := min(int64(size), MaxBufferMemory)
	if size <= freeBuffer {
		n = 0
	}
	if n > r.reserved && !r.Memory.TryAcquire(n-r.reserved) {
		return ErrMemory
	}
	if n < r.reserved {
		r.Memory.Release(r.reserved - n)
	}
	r.reserved = n
	return nil
}
