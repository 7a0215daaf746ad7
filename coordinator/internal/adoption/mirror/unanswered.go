package mirror

import "time"

// Unanswered adds to a group's note that a take's request to the broker got no response. A flush then treats it like a
// write of the mirror that may still arrive.
func Unanswered(encoded []byte, now time.Time) []byte {
	n := decodeNote(encoded)
	n.unanswered = now.UnixMilli()
	return n.encode()
}
