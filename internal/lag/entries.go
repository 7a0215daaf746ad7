package lag

import "iter"

// entry is a partition of a group during a computation. Until the lags are known, the data of a shard has for each group its
// activity, the number of its entries, and the entries. Those of a topic are adjacent.
type entry struct {
	topic     int64 // an index of Snapshot.topics
	partition int64
	offset    int64
	committed int64 // in milliseconds since 1970; 0: unknown
}

// entriesOf reuses the memory of spare.
func (c *computation) entriesOf(g *Scanned, spare []entry) []entry {
	entries := spare[:0]
	var topic int64
	for i, o := range g.Offsets {
		if i == 0 || o.Topic != g.Offsets[i-1].Topic {
			topic = c.index(o.Topic, !g.IsAtBroker)
		}
		if o.Partition >= 0 {
			entries = append(entries, entry{topic, int64(o.Partition), o.Offset, o.Committed})
		}
	}
	return entries
}

// appendEntries appends the numbers that readEntries reads.
func (c *computation) appendEntries(v *varints, a activity, entries []entry) {
	a.appendTo(v, millis(c.Began))
	v.add(int64(len(entries)))
	for _, e := range entries {
		v.add(e.topic, e.partition, e.offset, a.committed-e.committed)
	}
}

// readEntries reuses the memory of spare.
func (c *computation) readEntries(v varints, spare []entry) (activity, []entry) {
	a, entries := readActivity(&v, millis(c.Began)), spare[:0]
	for range v.next() {
		entries = append(entries, entry{v.next(), v.next(), v.next(), a.committed - v.next()})
	}
	return a, entries
}

// byTopic returns the entries of one topic after the other.
func byTopic(entries []entry) iter.Seq[[]entry] {
	return func(yield func([]entry) bool) {
		for rest := entries; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].topic == rest[0].topic {
				n++
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}
