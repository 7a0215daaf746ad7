package shard

import (
	"github.com/kcoord/kcoord/coordinator/internal/namefilter"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// privateNames is a filter of the groups or transactional ids that have private records, so that loading any other one needs no
// read of such records. An id that the filter misses could get the wrong owner. So the shard adds each key that it appends after
// it has opened. privateNames is safe for concurrent use.
type privateNames struct{ filter namefilter.Filter }

// add adds the id in the key of a private record to the filter. It ignores the keys of other records.
func (p *privateNames) add(key []byte) {
	if id, _, ok := ownership.SplitKey(key); ok {
		p.filter.Add(id)
	}
}

// prefixes returns the key prefixes of the private records that must be loaded with a group or transactional id. The index does
// not find these records, because it treats them as orphans. The argument samples is one more prefix to include, or nil.
func (p *privateNames) prefixes(log storage.OrphanReader, id string, samples []byte) (all [][]byte) {
	if p.mayHave(log, id) {
		all = ownership.Prefixes(id)
	}
	if samples != nil {
		all = append(all, samples)
	}
	return all
}

// mayHave reports whether a group or transactional id may have private records. Only the result false is certain. It may read the
// log.
func (p *privateNames) mayHave(log storage.OrphanReader, id string) bool {
	return p.filter.MayHave(id, func() error {
		prefixes := [][]byte{[]byte(ownership.MovePrefix), []byte(ownership.RecordPrefix)} // KeyPrefix would include the history
		return log.LoadOrphans(prefixes, func(_ storage.Offset, r storage.Record) error {
			p.add(r.Key)
			return nil
		})
	})
}
