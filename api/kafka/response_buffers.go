package kafka

import "sync"

// flushAt limits how many bytes of responses are gathered into one write.
const flushAt = 64 << 10

// maxReused is the size of the largest buffer that is used again.
const maxReused = 8 << 20

// outBuffers contains unused buffers for responses. Large buffers are in largeOutBuffers.
var (
	outBuffers      = sync.Pool{New: func() any { b := make([]byte, 0, 4096); return &b }}
	largeOutBuffers sync.Pool
)

// outBuffer returns an empty buffer for a response. Set large if the size of the response has no limit.
func outBuffer(large bool) *[]byte {
	if large {
		if b, used := largeOutBuffers.Get().(*[]byte); used {
			return b
		}
	}
	return outBuffers.Get().(*[]byte)
}

// releaseOutBuffer lets other responses use a buffer.
func releaseOutBuffer(b *[]byte) {
	*b = (*b)[:0]
	switch size := cap(*b); {
	case size <= 2*flushAt:
		outBuffers.Put(b)
	case size <= maxReused:
		largeOutBuffers.Put(b)
	}
}
