package shard

import (
	"github.com/kcoord/kcoord/coordinator/internal/namefilter"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// privateNames is a filter of the groups or transactional ids for which the log has kcoord's own (private) records. For all other
// ids, a load can skip the search for such records. These records can decide whether kcoord or the broker owns an id, so the
// filter must never miss an id. The shard therefore passes every key that it appends to the filter. privateNames is safe for
// concurrent use.
type privateNames struct{ filter namefilter.Filter }

// add adds a group or transactional id to the filter, if the key belongs to one of kcoord's private records about it. It ignores
// all other keys.
func (p *privateNames) add(key []byte) {
	if id, _, ok := ownership.SplitKey(key); ok {
		p.filter.Add(id)
	}
}

// prefixes returns the key prefixes of kcoord's own records about a group or transactional id. A load must read them by prefix,
// because the log's index covers only Kafka's records. The argument samples is the prefix of the offset samples, or nil.
func (p *privateNames) prefixes(log storage.OrphanReader, id string, samples []byte) (all [][]byte) {
	if p.mayHave(log, id) {
		all = ownership.Prefixes(id)
	}
	if samples != nil {
		all = append(all, samples)
	}
	return all
}

// mayHave reports whether the log may have kcoord's own (private) records about a group or transactional id. It can give false
// positives, but no false negatives. It may read the log.
func (p *privateNames) mayHave(log storage.OrphanReader, id string) bool {
	return p.filter.MayHave(id, func() error {
		prefixes := [][]byte{[]byte(ownership.MovePrefix), []byte(ownership.RecordPrefix)} // KeyPrefix would also scan the history
		return log.LoadOrphans(prefixes, func(_ storage.Offset, r storage.Record) error {
			p.add(r.Key)
			return nil
		})
	})
}
