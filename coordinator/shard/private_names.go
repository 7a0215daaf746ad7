package shard

import (
	"hash/fnv"
	"sync/atomic"

	"github.com/kcoord/kcoord/internal/ownership"
	"github.com/kcoord/kcoord/storage"
)

const (
	// filterBits lets six of seven other names skip their read while a shard has 20,000 names with private records.
	filterBits = 1 << 17
	// scanAfter is the number of loads after which a shard lists its private records. With fewer, that would not pay.
	scanAfter = 128
)

// privateNames is a Bloom filter of the names that have private records, so that other names need no read. A missing name
// could get the wrong owner. So the filter gets each key that the shard appends after it has opened, a scan adds the earlier
// ones, and nothing is ever removed. It is safe for concurrent use.
type privateNames struct {
	words      [filterBits / 64]atomic.Uint64
	questions  atomic.Int64
	isComplete atomic.Bool // the scan has succeeded
}

// add ignores the keys of other records.
func (p *privateNames) add(key []byte) {
	if id, _, ok := ownership.SplitKey(key); ok {
		word, bit := p.bitOf(id)
		word.Or(bit)
	}
}

// prefixes returns the prefixes of the orphans that the load of a name must read. The argument samples may be nil.
func (p *privateNames) prefixes(log storage.OrphanLoader, id string, samples []byte) (all [][]byte) {
	if p.mayHave(log, id) {
		all = ownership.Prefixes(id)
	}
	if samples != nil {
		all = append(all, samples)
	}
	return all
}

// mayHave returns false only if a name has no private record. It may read the log.
func (p *privateNames) mayHave(log storage.OrphanLoader, id string) bool {
	if p.questions.Add(1) == scanAfter {
		prefixes := [][]byte{[]byte(ownership.MovePrefix), []byte(ownership.RecordPrefix)} // KeyPrefix would include the history
		err := log.LoadOrphans(prefixes, func(_ storage.Offset, r storage.Record) error {
			p.add(r.Key)
			return nil
		})
		p.isComplete.Store(err == nil) // otherwise each name is read, and reports its own error
	}
	word, bit := p.bitOf([]byte(id))
	return !p.isComplete.Load() || word.Load()&bit != 0
}

func (p *privateNames) bitOf(id []byte) (word *atomic.Uint64, bit uint64) {
	h := fnv.New32a()
	h.Write(id)
	n := h.Sum32() % filterBits
	return &p.words[n/64], 1 << (n % 64)
}
