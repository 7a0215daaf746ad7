package machine

import "github.com/kcoord/kcoord/storage"

// Rewrite is a request that all machines handle. It replaces stored records by the same records in the format of
// another version. Fields that this format lacks are lost. The rest of the state in memory does not change. Rewrite
// also works for quarantined entities. The response is a Rewritten.
//
// The reply comes when all earlier decisions are durable. A Rewrite without records only waits for that.
type Rewrite struct {
	ID      string // the group or transactional id
	Orphans bool   // the records belong to no entity
	Records []Replacement
}

// Replacement replaces the record at an offset. The machine skips it if that record is already obsolete. The caller
// must not change Key and Value afterwards, because the machine keeps them.
type Replacement struct {
	At    storage.Offset
	Key   []byte
	Value []byte // nil: delete the record
}

// Rewritten counts the records that were written.
type Rewritten struct {
	Records int
	Deleted int // how many of the records are tombstones
}

// Entity returns the group or transactional id whose records are replaced. The second result is false for records that belong to
// neither.
func (r Rewrite) Entity() (id string, one bool) { return r.ID, !r.Orphans }

// Count counts one written record.
func (r *Rewritten) Count(tombstone bool) {
	r.Records++
	if tombstone {
		r.Deleted++
	}
}

// RewriteOrphans handles a Rewrite of records that belong to no group or transactional id. No other request writes such records,
// so none of them can be obsolete. The callback "exactly" must build a record from the given bytes, without changing them.
func RewriteOrphans[Rec, Resp, Eff any](r Rewrite, exactly func(key, value []byte) Rec, out *Output[Rec, Resp, Eff]) (done Rewritten) {
	for _, replacement := range r.Records {
		out.Record(exactly(replacement.Key, replacement.Value))
		done.Count(replacement.Value == nil)
	}
	return done
}
