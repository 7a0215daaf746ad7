package mirror

import "time"

// Unanswered updates the mirror's record of a group after a request to the broker got no response while kcoord took the group
// over. A flush then treats that request like a write of the mirror that may still arrive.
func Unanswered(encoded []byte, now time.Time) []byte {
	n := decodeNote(encoded)
	n.unanswered = now.UnixMilli()
	return n.encode()
}
