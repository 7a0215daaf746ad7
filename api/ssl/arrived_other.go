//go:build !unix

package ssl

// readArrived reads nothing, because a read could wait on this system.
func (s *socket) readArrived([]byte) int { return 0 }
