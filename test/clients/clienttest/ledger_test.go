package clienttest

import (
	"fmt"
	"maps"
	"sync"
)

// ledger records what the members of a group have consumed and which commits were acknowledged.
type ledger struct {
	mu    sync.Mutex
	seen  map[int32]map[int64]int // partition → offset → number of times that it was consumed
	acked map[int32]int64         // highest acknowledged offset of each partition
	acks  int
}

func newLedger() *ledger {
	return &ledger{seen: map[int32]map[int64]int{}, acked: map[int32]int64{}}
}

func (l *ledger) consumed(partition int32, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen[partition] == nil {
		l.seen[partition] = map[int64]int{}
	}
	l.seen[partition][offset]++
}

// acknowledged is called when a commit of the offset has succeeded, or when a fetch has returned the offset.
func (l *ledger) acknowledged(partition int32, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset > l.acked[partition] {
		l.acks++
		l.acked[partition] = offset
	}
}

func (l *ledger) acknowledgements() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acks
}

// ackedOffsets returns the highest acknowledged offset of each partition. From now on kcoord must not return a lower
// one.
func (l *ledger) ackedOffsets() map[int32]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := make(map[int32]int64, len(l.acked))
	maps.Copy(c, l.acked)
	return c
}

// checkCommitted returns an error if a committed offset is lower than the acknowledged one. The acknowledged offsets
// must have been read before the committed ones were fetched. Committed offsets never decrease, because members commit
// in order, and members of an old generation cannot commit any more.
func checkCommitted(acked, committed map[int32]int64) error {
	for p, o := range acked {
		if at, there := committed[p]; at < o {
			return fmt.Errorf("partition %d: offset %d was acknowledged, but %d is committed (found: %t)", p, o, at, there)
		}
	}
	return nil
}

// ends holds the offset after the last record of each partition.
type ends map[int32]int64

func endsAt(end int64) ends {
	e := ends{}
	for p := range int32(partitions) {
		e[p] = end
	}
	return e
}

// allConsumed returns an error unless every record was consumed and committed.
func (l *ledger) allConsumed(e ends) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, end := range e {
		for o := range end {
			if l.seen[p][o] == 0 {
				return fmt.Errorf("partition %d: record %d of %d was not consumed", p, o, end)
			}
		}
		if l.acked[p] < end {
			return fmt.Errorf("partition %d: offset %d of %d is acknowledged", p, l.acked[p], end)
		}
	}
	return nil
}
