package consumer

// owners counts for each partition how many members own it. A partition has at most one owner, unless a classic assignor gave it
// to several members. So most partitions need only one bit.
type owners struct {
	bits  map[partition]uint64 // one bit for each partition; an entry covers 64 partitions, and its key is the first of those
	extra map[partition]int    // the number of owners beyond the first
	total int                  // partitions that have an owner
}

// bit returns where a partition is in owners.bits.
func (p partition) bit() (first partition, mask uint64) {
	return partition{p.topic, p.number &^ 63}, 1 << (p.number & 63)
}

func (o *owners) has(p partition) bool {
	first, mask := p.bit()
	return o.bits[first]&mask != 0
}

// count adds an owner (by is 1), or removes one (by is -1).
func (o *owners) count(p partition, by int) {
	first, mask := p.bit()
	bits := o.bits[first]
	if by > 0 && bits&mask != 0 || o.extra[p] > 0 {
		count(o.extra, p, by)
		return
	}
	o.total += by
	if bits ^= mask; bits == 0 {
		delete(o.bits, first)
	} else {
		o.bits[first] = bits
	}
}
