package directory

import (
	"time"

	"github.com/kcoord/kcoord/storage"
)

// usage describes an entity that is in memory. It is a separate struct from Entry, because most entities may be only on disk, and
// these need no usage.
type usage struct {
	id   string
	last storage.Offset // the log offset of the entity's latest record
	size int            // bytes in memory
	used time.Time      // when a request last used it; zero: not since it was loaded

	list       *lru // nil: busy, or being loaded
	prev, next *usage
}

// lru is a list of idle entities, the least recently used first.
type lru struct {
	first, last *usage
	size        int // total size of the list's entities, in bytes
}

// push appends u.
//
// REQUIRES: u is in no list.
func (l *lru) push(u *usage) {
	u.list, u.prev = l, l.last
	if l.last == nil {
		l.first = u
	} else {
		l.last.next = u
	}
	l.last = u
	l.size += u.size
}

// pushFront makes u the least recently used entity.
//
// REQUIRES: u is in no list.
func (l *lru) pushFront(u *usage) {
	u.list, u.next = l, l.first
	if l.first == nil {
		l.last = u
	} else {
		l.first.prev = u
	}
	l.first = u
	l.size += u.size
}

// unlink removes u from its list, if it is in one.
func (u *usage) unlink() {
	l := u.list
	if l == nil {
		return
	}
	if u.prev == nil {
		l.first = u.next
	} else {
		u.prev.next = u.next
	}
	if u.next == nil {
		l.last = u.prev
	} else {
		u.next.prev = u.prev
	}
	l.size -= u.size
	u.list, u.prev, u.next = nil, nil, nil
}
