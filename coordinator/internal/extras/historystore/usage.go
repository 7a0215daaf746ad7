package historystore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// usage says how much history a group or transactional id has stored, and how much space a rewrite of its records would save. It
// is computed from keys and headers alone, so the periodic scan decodes only the histories that it rewrites. Times are in
// milliseconds.
type usage struct {
	name           entity.Name
	size           int64 // the size on disk
	entries        int
	oldest, newest int64

	single       int   // events that have their own records, but could be packed
	singleSize   int64 // the total size of the events that have their own records, but could be packed
	samples      int
	surplus      int   // the offset samples that a rewrite would certainly delete, because they are too close together for their age
	latestSample int64 // the time of the latest sample in the records added so far
}

// add adds a record. Records with samples must come in the order of their times.
func (u *usage) add(r *record, l limits) {
	c, _ := r.header()
	if u.entries == 0 {
		u.oldest = c.first
	}
	u.size, u.entries, u.oldest, u.newest = u.size+r.size(), u.entries+c.count, min(u.oldest, c.first), max(u.newest, c.last)
	switch {
	case r.Stream == history.Events && l.now-c.last >= settleTime:
		u.single, u.singleSize = u.single+1, u.singleSize+r.size()
	case hasSamples(r.Stream):
		spacing := spacingAt(l.now - l.doubt - c.last)
		periods := c.last/spacing - c.first/spacing
		if u.latestSample/spacing != c.first/spacing {
			periods++
		}
		u.samples, u.surplus, u.latestSample = u.samples+c.count, u.surplus+int(max(int64(c.count)-periods, 0)), max(u.latestSample, c.last)
	}
}

// isEstablished reports whether the entity has been in use for some time. If so, a flood of new entities takes little from its
// share of the disk space: see shares.
func (u *usage) isEstablished() bool {
	return u.entries >= 8 && u.newest-u.oldest >= time.Hour.Milliseconds()
}

// needsRewrite reports whether a history should be rewritten: it is too large, has expired entries, or would shrink enough.
// Expired entries may stay for a grace period, because reads skip them.
func (u *usage) needsRewrite(l limits) bool {
	hasExpired := l.isExpired(u.newest) || u.oldest < l.expiry-l.grace
	canPack := u.single >= 2*minPacked && u.singleSize > u.size/8
	return u.size > l.share || hasExpired || canPack || u.surplus > u.samples/8
}

// pageSize is how many bytes a scan reads before it pauses. Records count with their size on disk.
const pageSize = 1 << 20

var errPageFull = errors.New("the page is full")

// cursor reads one stream of a shard, a page at a time. It holds no iterator between two pages.
type cursor struct {
	stream history.Stream
	next   []byte // the key at which the next page begins; nil after the last page
	page   []record
}

// peek returns the next record, or nil at the end.
func (k *Keeper) peek(ctx context.Context, s *store, c *cursor) (*record, error) {
	for len(c.page) == 0 && c.next != nil {
		from, size := c.next, int64(0)
		c.next = nil
		err := s.scan(c.stream.Prefix(), from, func(key, value []byte) error {
			if size >= pageSize {
				c.next = bytes.Clone(key)
				return errPageFull
			}
			if parsed, ok := history.ParseKey(key); ok {
				c.page = append(c.page, record{parsed, bytes.Clone(value)})
			}
			size += diskSize(len(key) + len(value))
			return nil
		})
		if err != nil && !errors.Is(err, errPageFull) {
			return nil, err
		}
		if err := k.pauseWalk(ctx, time.Duration(size)*scanPausePerByte); err != nil {
			return nil, err
		}
	}
	if len(c.page) == 0 {
		return nil, nil
	}
	return &c.page[0], nil
}

// compareNames sorts names like their keys.
func compareNames(a, b entity.Name) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(len(a.ID), len(b.ID)), cmp.Compare(a.ID, b.ID))
}

// eachUsage calls visit with the usage of each group or transactional id that has a history in a shard. The function visit may
// rewrite the records of the current id, and of those before it.
func (k *Keeper) eachUsage(ctx context.Context, s *store, visit func(*usage) error) error {
	cursors := make([]cursor, len(allStreams))
	for i, stream := range allStreams {
		cursors[i] = cursor{stream: stream, next: stream.Prefix()}
	}
	for names := make([]entity.Name, 0, len(cursors)); ; names = names[:0] {
		for i := range cursors {
			if r, err := k.peek(ctx, s, &cursors[i]); err != nil {
				return err
			} else if r != nil {
				names = append(names, r.Name)
			}
		}
		if len(names) == 0 {
			return nil
		}
		u, l := usage{name: slices.MinFunc(names, compareNames)}, k.limits(0)
		for i := range cursors {
			c := &cursors[i]
			r, err := k.peek(ctx, s, c)
			for ; r != nil && r.Name == u.name; r, err = k.peek(ctx, s, c) {
				u.add(r, l)
				c.page = c.page[1:]
			}
			if err != nil {
				return err
			}
		}
		if err := visit(&u); err != nil {
			return err
		}
	}
}
