package mirror

import "time"

// Unanswered notes in the mirror's record of a group that a request to the broker got no response. It is for requests that were
// sent while kcoord took the group over. A flush then treats such a request like a write of the mirror that may still arrive.
func Unanswered(encoded []byte, now time.Time) []byte {
	n := decodeNote(encoded)
	n.unanswered = now.UnixMilli()
	return n.encode()
}
