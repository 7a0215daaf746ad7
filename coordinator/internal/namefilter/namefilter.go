// Package namefilter lets most names skip the read of records that only few names have.
package namefilter

import (
	"hash/fnv"
	"sync/atomic"
)

const (
	// bits lets six of seven other names skip their read while a filter has 20,000 names.
	bits = 1 << 17
	// ScanAfter is the number of questions after which a filter lists the stored names. With fewer, that would not pay.
	ScanAfter = 128
)

// Filter is a Bloom filter of the names that have records in a shard. It never lacks such a name: its owner adds each name before it
// appends the record, a scan adds the earlier ones, and nothing is ever removed. It is safe for concurrent use. The zero value is empty.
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

// MayHave returns false only if a name has no record. At most one call runs scan, which must add the names of all stored records.
func (f *Filter) MayHave(id string, scan func() error) bool {
	if f.questions.Add(1) == ScanAfter {
		f.isComplete.Store(scan() == nil) // otherwise each name is read, and reports its own error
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
