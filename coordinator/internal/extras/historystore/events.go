package historystore

import (
	"cmp"
	"encoding/binary"

	"github.com/kcoord/kcoord/internal/codec/varint"
	"github.com/kcoord/kcoord/internal/model/history"
)

// event is an encoded event, as the state machine has written it. The keeper never changes the value, so fields that later
// releases add are preserved.
type event struct {
	at         int64 // the time in the event's key, in milliseconds
	sequence   uint64
	value      []byte
	isDeletion bool // the event is in the stream history.Deletions, and is never packed into a chunk
}

func compareEvents(a, b event) int {
	return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.sequence, b.sequence))
}

// isMinor reports whether an event can be dropped even though older entries are kept. If such an event is missing, a restore of
// offsets may choose an older offset, but it never makes the group skip records.
func isMinor(value []byte) bool {
	e, ok := history.DecodeEvent(value)
	isSafeToLose := len(e.Changes) == 0 || e.Kind == history.CommitRefused || e.Kind == history.Committed
	return ok && isSafeToLose && !e.EndsLostTime()
}

// addEvent appends e to the chunk. previous is the chunk's last event, or the zero event if the chunk is empty.
func (c *chunk) addEvent(previous, e *event) {
	c.body = binary.AppendVarint(binary.AppendVarint(c.body, e.at-previous.at), int64(e.sequence-previous.sequence))
	c.body = varint.AppendSized(c.body, e.value)
	c.add(e.at)
}

// appendEvents appends the events of a chunk, up to the first damaged one.
func (c *chunk) appendEvents(all []event) []event {
	var e event
	for r := c.open(); len(r.Rest) > 0; {
		e.at += r.Int()
		e.sequence += uint64(r.Int())
		e.value = r.Sized()
		if !r.IsDamaged {
			all = append(all, e)
		}
	}
	return all
}
