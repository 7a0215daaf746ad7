package state

import "github.com/kcoord/kcoord/storage"

// At returns the log offset of the current record with the same key as r, or -1.
func (g *Group) At(r *Record) storage.Offset { return g.currentAt(r.recordKey()) }

// AwaitsTransaction reports whether an open transaction has a pending record that would replace r: one with the same key or, if r
// is an offset, for the same partition. r must not be rewritten meanwhile. The new copy would be later than the pending record,
// which would then never take effect.
func (g *Group) AwaitsTransaction(r *Record) bool {
	if r.Kind == KindOffset {
		return g.HasPending(r.Topic, r.Partition)
	}
	return g.hasPending(r.recordKey())
}

// Outdated reports whether r is an offset, and the same partition has a later offset with a key of the other version.
// If r were written again, it would wrongly replace that later offset.
func (g *Group) Outdated(r *Record) bool {
	key := r.recordKey()
	other := key
	other.legacy = !key.legacy
	return key.kind == KindOffset && g.currentAt(other) > g.currentAt(key)
}
