package directory

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/storage"
)

type thing struct {
	Entry
	id       string
	unloaded int
}

func (t *thing) ID() string { return t.id }

// TestEvict evicts entities that were used at different times. One is busy, one has a record that is not durable, and
// one was never used.
func TestEvict(t *testing.T) {
	d := New(func(id string) *thing { return &thing{id: id} }, func(t *thing) { t.unloaded++ })
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	for i, id := range []string{"a", "busy", "b", "new", "c", "unused", "gone"} {
		e := d.Entry(id)
		e.Stored = id != "gone"
		d.Resize(e, 10)
		d.Applied(e, storage.Offset(i))
		d.Loaded(e, true)
		if id != "unused" {
			d.Used(e, at(i), id != "busy")
		}
	}
	inMemory := func() string {
		var all []string
		for e := range d.All() {
			if e.InMemory {
				all = append(all, e.id)
			}
		}
		return fmt.Sprint(strings.Join(all, " "), ", ", d.IdleSize())
	}
	const durable = 3 // the records of new, c, unused and gone are not durable
	for _, step := range []struct {
		durable        storage.Offset
		before         time.Time
		left           string
		oldest, latest time.Time
	}{
		{durable, time.Time{}, "a b busy c gone new unused, 60", time.Time{}, at(6)},
		{durable, time.Time{}.Add(1), "a b busy c gone new unused, 60", time.Time{}, at(6)},
		{7, time.Time{}.Add(1), "a b busy c gone new, 50", at(0), at(6)},
		{durable, at(1), "b busy c gone new, 40", at(2), at(6)},
		{durable, at(5), "busy c gone new, 30", at(3), at(6)},
		{7, at(6), "busy gone, 10", at(6), at(6)},
		{7, at(7), "busy, 0", time.Time{}, time.Time{}},
	} {
		oldest, latest, some := d.Evict(step.durable, step.before)
		if got := inMemory(); got != step.left || !oldest.Equal(step.oldest) || !latest.Equal(step.latest) || some != (d.IdleSize() > 0) {
			t.Errorf("up to %d, before %v: %q, oldest %v, latest %v", step.durable, step.before, got, oldest, latest)
		}
	}
	var known []string
	for e := range d.Unsorted() {
		known = append(known, e.id)
		if unloaded := e.id != "busy"; (e.unloaded == 1) != unloaded {
			t.Errorf("%s was unloaded %d times", e.id, e.unloaded)
		}
	}
	slices.Sort(known)
	if got := strings.Join(known, " "); got != "a b busy c new unused" {
		t.Errorf("known: %s", got)
	}
	if d.Find("gone") != nil || d.Has("a") || !d.Has("busy") {
		t.Error("Find and Has disagree with the list of entries")
	}
}

func TestEvictExpired(t *testing.T) {
	d := New(func(id string) *thing { return &thing{id: id} }, func(*thing) {})
	for i, id := range []string{"stored", "busy", "evicted", "durable", "recent"} {
		e := d.Entry(id)
		e.Stored = id == "stored"
		d.Loaded(e, id != "busy")
		d.Expired(e)
		d.Applied(e, storage.Offset(i))
	}
	d.Unload(d.Find("evicted"))
	d.Loaded(d.Entry("evicted"), false)
	for i, want := range []string{"busy durable evicted recent stored", "busy evicted recent stored", "busy evicted stored"} {
		durable := storage.Offset(3 + i)
		d.EvictExpired(durable)
		var left []string
		for e := range d.All() {
			if e.InMemory {
				left = append(left, e.id)
			}
		}
		if got := strings.Join(left, " "); got != want {
			t.Errorf("with %d durable records, %q are in memory, want %q", durable, got, want)
		}
	}
}
