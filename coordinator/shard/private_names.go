package shard

import (
	"github.com/kcoord/kcoord/coordinator/internal/namefilter"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// privateNames has the names with private records, so that other names need no read. A missing name could get the wrong owner.
// So it gets each key that the shard appends after it has opened. It is safe for concurrent use.
type privateNames struct{ filter namefilter.Filter }

// add ignores the keys of other records.
func (p *privateNames) add(key []byte) {
	if id, _, ok := ownership.SplitKey(key); ok {
		p.filter.Add(id)
	}
}

// prefixes returns the key prefixes of the records that must be loaded with a name, although the index does not assign them to
// it (orphans). The argument samples is a further prefix, or nil.
func (p *privateNames) prefixes(log storage.OrphanReader, id string, samples []byte) (all [][]byte) {
	if p.mayHave(log, id) {
		all = ownership.Prefixes(id)
	}
	if samples != nil {
		all = append(all, samples)
	}
	return all
}

// mayHave returns false only if a name has no private record. It may read the log.
func (p *privateNames) mayHave(log storage.OrphanReader, id string) bool {
	return p.filter.MayHave(id, func() error {
		prefixes := [][]byte{[]byte(ownership.MovePrefix), []byte(ownership.RecordPrefix)} // KeyPrefix would include the history
		return log.LoadOrphans(prefixes, func(_ storage.Offset, r storage.Record) error {
			p.add(r.Key)
			return nil
		})
	})
}
