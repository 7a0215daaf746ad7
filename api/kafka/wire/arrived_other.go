//go:build !unix

package wire

// readSocket returns 0, because this system has no reads that do not wait.
func (r *Reader) readSocket([]byte) int { return 0 }
