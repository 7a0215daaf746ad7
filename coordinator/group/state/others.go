package state

import (
	"maps"
	"slices"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/storage"
)

// other is a record of the kind KindOther without its key.
type other struct {
	at      storage.Offset
	written int64 // Unix milliseconds; -1 if not known
	value   []byte
}

func (g *Group) putOther(offset storage.Offset, rec *Record) {
	key := string(rec.Key)
	g.deleteOther(key)
	if rec.Tombstone {
		return
	}
	if g.other == nil {
		g.other, g.otherTypes = map[string]other{}, map[groupmeta.Type]int{}
	}
	g.other[key] = other{offset, recordbin.Millis(rec.Offset.Committed), rec.Value}
	g.otherTypes[rec.Type()]++
	g.bytes += len(key) + len(rec.Value)
}

func (g *Group) deleteOther(key string) {
	was, has := g.other[key]
	if !has {
		return
	}
	delete(g.other, key)
	g.bytes -= len(key) + len(was.value)
	t, _ := groupmeta.TypeOfKey([]byte(key))
	if g.otherTypes[t]--; g.otherTypes[t] == 0 {
		delete(g.otherTypes, t)
	}
}

// Type returns the type of a record of the kind KindOther.
func (r *Record) Type() groupmeta.Type {
	t, _ := groupmeta.TypeOfKey(r.Key)
	return t
}

// OtherType returns the lowest type among the records of the kind KindOther, or 0 if there are none.
func (g *Group) OtherType() (lowest groupmeta.Type) {
	for t := range g.otherTypes {
		if lowest == 0 || t < lowest {
			lowest = t
		}
	}
	return lowest
}

// OtherCount returns the number of records of the kind KindOther.
func (g *Group) OtherCount() int { return len(g.other) }

// Others is an iterator: it calls visit for each record of the kind KindOther, sorted by key.
func (g *Group) Others(visit func(Record)) {
	for _, k := range slices.Sorted(maps.Keys(g.other)) {
		o := g.other[k]
		visit(Record{Kind: KindOther, Group: g.id, Key: []byte(k), Value: o.value, Offset: Offset{At: o.at, Committed: recordbin.Instant(o.written)}})
	}
}
