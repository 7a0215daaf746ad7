package shard

import "github.com/kcoord/kcoord/storage"

// maxCopied is the largest number of released deliveries that are copied, so that their slice can be used again. If
// there are more, the caller gets the whole slice.
const maxCopied = 2

// position counts the records and confirmations that a shard has requested, or that its log has completed.
type position struct {
	offset        storage.Offset
	confirmations int64 // calls of Log.Confirm since the shard opened
}

func (p position) reaches(gate position) bool {
	return p.offset >= gate.offset && p.confirmations >= gate.confirmations
}

// queue holds gated deliveries, ordered by their gates.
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
