package mirror

import "time"

// Unanswered updates the mirror's encoded record of a group (see the type note), to say that a request to the broker got no
// response. Use it for requests that were sent while kcoord took the group over. Mirror.Flush then assumes that the request may
// still arrive, as it does for the mirror's own writes.
func Unanswered(encoded []byte, now time.Time) []byte {
	n := decodeNote(encoded)
	n.unanswered = now.UnixMilli()
	return n.encode()
}
