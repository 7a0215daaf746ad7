package shard

import "github.com/kcoord/kcoord/storage"

// maxCopied limits the copying of released replies and effects. The shard copies up to this many out of their slice, so that it
// can reuse the slice. If more are released at once, it can hand over the slice itself.
const maxCopied = 2

// position is a log offset together with a number of confirmations that this node leads its quorum. It describes either the
// appends and confirmations that the shard has requested, or those that its log has completed.
type position struct {
	offset        storage.Offset
	confirmations int64 // calls of Log.Confirm since the shard opened
}

func (p position) reaches(gate position) bool {
	return p.offset >= gate.offset && p.confirmations >= gate.confirmations
}

// queue holds the replies and effects that wait for the log. They are ordered by the position that each one waits for.
type queue[Resp, Eff any] struct {
	items []delivery[Resp, Eff]
	head  int
}

func (q *queue[Resp, Eff]) len() int { return len(q.items) - q.head }

func (q *queue[Resp, Eff]) push(d delivery[Resp, Eff]) { q.items = append(q.items, d) }

// popTo removes the deliveries that wait for the position end or an earlier one. It appends them to out, and returns the result.
func (q *queue[Resp, Eff]) popTo(end position, out []delivery[Resp, Eff]) []delivery[Resp, Eff] {
	n := q.head
	for n < len(q.items) && end.reaches(q.items[n].gate) {
		n++
	}
	if n == len(q.items) && len(out) == 0 && n-q.head > maxCopied { // return a long queue without a copy
		out = q.items[q.head:]
		q.items, q.head = nil, 0
		return out
	}
	out = append(out, q.items[q.head:n]...)
	clear(q.items[q.head:n])
	q.head = n
	if q.head > len(q.items)/2 {
		q.items = append(q.items[:0], q.items[q.head:]...)
		q.head = 0
	}
	return out
}
