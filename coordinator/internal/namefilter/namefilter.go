// Package namefilter avoids disk reads for records that only a few groups or transactional ids have.
package namefilter

import (
	"hash/fnv"
	"sync/atomic"
)

const (
	// bits is the size of a filter. With 20,000 ids in it, the filter still rules out six of seven other ids.
	bits = 1 << 17
	// ScanAfter is the number of lookups after which a filter scans the stored ids. For fewer lookups, the scan would cost more
	// than it saves.
	ScanAfter = 128
)

// Filter is a Bloom filter of the groups or transactional ids that have records in a shard. It has no false negatives: its owner
// adds each id before it appends the record, a scan adds the earlier ids, and nothing is ever removed. It is safe for concurrent
// use. The zero value is empty.
type Filter struct {
	words      [bits / 64]atomic.Uint64
	questions  atomic.Int64
	isComplete atomic.Bool // the scan has succeeded
}

// Add notes that a name has a record.
func (f *Filter) Add(id []byte) {
	word, bit := f.bitOf(id)
	word.Or(bit)
}

// MayHave reports whether an id may have a record. The result false is certain. The function scan must add the ids of all stored
// records to the filter. MayHave calls it at most once in the filter's life.
func (f *Filter) MayHave(id string, scan func() error) bool {
	if f.questions.Add(1) == ScanAfter {
		f.isComplete.Store(scan() == nil) // after a failed scan, the caller reads each id from disk and sees any error there
	}
	word, bit := f.bitOf([]byte(id))
	return !f.isComplete.Load() || word.Load()&bit != 0
}

func (f *Filter) bitOf(id []byte) (word *atomic.Uint64, bit uint64) {
	h := fnv.New32a()
	h.Write(id)
	n := h.Sum32() % bits
	return &f.words[n/64], 1 << (n % 64)
}
