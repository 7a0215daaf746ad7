package watcher

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/kcoord/kcoord/internal/codec/varint"
	"github.com/kcoord/kcoord/internal/model/history"
)

// The value of each of the watcher's records begins with codecVersion, followed by varints and length-prefixed strings. If a
// release cannot read a record, its watcher starts anew.
const codecVersion = 1

var errUnreadable = errors.New("a stored record is damaged, or was written by a later release")

func groupKey(id string) []byte { return append(history.WatchedGroups(), id...) }

// progressKey is the key of the record that says how far the watcher has got. Only shard 0 has this record.
func progressKey() []byte { return append(history.Watched.Prefix(), 'p') }

// sequenceKey is the key of a record with one varint. This number is higher than the sequence numbers of all events that the
// watcher has written to the shard.
func sequenceKey() []byte { return append(history.Watched.Prefix(), 'n') }

// codec writes or reads a value, so that one function describes both directions.
type codec struct {
	b         []byte // the written bytes
	r         varint.Reader
	isReading bool
	intern    func([]byte) string
}

func newWriter() *codec { return &codec{b: append(make([]byte, 0, 256), codecVersion)} }

func newReader(b []byte, intern func([]byte) string) *codec {
	if len(b) == 0 || b[0] != codecVersion {
		return &codec{r: varint.Reader{IsDamaged: true}, isReading: true, intern: intern}
	}
	return &codec{r: varint.Reader{Rest: b[1:]}, isReading: true, intern: intern}
}

func (c *codec) err() error {
	if c.r.IsDamaged || len(c.r.Rest) > 0 {
		return errUnreadable
	}
	return nil
}

func number[N ~int | ~int32 | ~int64 | ~uint8 | ~uint64](c *codec, all ...*N) {
	for _, n := range all {
		if c.isReading {
			*n = N(c.r.Int())
		} else {
			c.b = binary.AppendVarint(c.b, int64(*n))
		}
	}
}

// relative encodes or decodes a number as its difference from base. That is short if the two are close.
func relative[N ~int64](c *codec, n *N, base N) {
	by := *n - base
	number(c, &by)
	if c.isReading {
		*n = base + by
	}
}

// flags encodes or decodes several booleans as the bits of one number.
func (c *codec) flags(all ...*bool) {
	bits := 0
	for i, f := range all {
		if *f {
			bits |= 1 << i
		}
	}
	number(c, &bits)
	for i := 0; i < len(all) && c.isReading; i++ {
		*all[i] = bits&(1<<i) != 0
	}
}

// count writes or reads the number of items in a list, and returns that number. Each item must take at least one byte.
func (c *codec) count(n int) int {
	if c.isReading {
		return c.r.Count()
	}
	number(c, &n)
	return n
}

func (c *codec) text(all ...*string) {
	for _, s := range all {
		if c.isReading {
			*s = string(c.r.Sized())
		} else {
			c.b = varint.AppendSized(c.b, *s)
		}
	}
}

// name encodes or decodes a string, like the method text. It interns the decoded string, so use it for strings that many groups
// share.
func (c *codec) name(s *string) {
	if c.isReading {
		*s = c.intern(c.r.Sized())
	} else {
		c.text(s)
	}
}

func (c *codec) uuid(id *[16]byte) {
	switch {
	case c.isReading:
		copy(id[:], c.r.Sized())
	case *id == [16]byte{}:
		c.count(0)
	default:
		c.b = varint.AppendSized(c.b, id[:])
	}
}

func list[T any](c *codec, items *[]T, each func(*T)) {
	if n := c.count(len(*items)); c.isReading && n > 0 {
		*items = make([]T, n)
	}
	for i := range *items {
		each(&(*items)[i])
	}
}

func (c *codec) group(g *group) {
	number(c, &g.partition, &g.through.Epoch, &g.generation)
	number(c, &g.through.Offset)
	number(c, &g.latest, &g.sampled, &g.quietUntil, &g.lostSince, &g.lostUntil, &g.rebalanced)
	number(c, &g.kind)
	number(c, &g.streaks)
	c.flags(&g.wasOwn, &g.isCopy)
	c.name(&g.protocolType)
	list(c, &g.members, c.member)
	previous := &offset{}
	list(c, &g.topics, func(t *topicOffsets) {
		c.name(&t.name)
		c.uuid(&t.id)
		list(c, &t.offsets, func(o *offset) { previous = c.offset(o, previous) })
	})
	list(c, &g.pending, func(p *pendingOffsets) {
		number(c, &p.producer)
		list(c, &p.entries, func(e *entry) {
			c.name(&e.topic)
			c.uuid(&e.topicID)
			previous = c.offset(&e.offset, previous)
		})
	})
}

// offset encodes or decodes o as its differences from the previous offset, and returns o.
func (c *codec) offset(o, previous *offset) *offset {
	number(c, &o.partition, &o.leaderEpoch)
	relative(c, &o.offset, previous.offset)
	relative(c, &o.committed, previous.committed)
	relative(c, &o.at, previous.at)
	number(c, &o.streak)
	habit, hasOwnMetadata := o.habit.Bits()^previous.habit.Bits(), o.metadata != previous.metadata
	number(c, &habit)
	c.flags(&o.isDoubted, &hasOwnMetadata)
	if c.isReading {
		o.habit, o.metadata = history.HabitOf(habit^previous.habit.Bits()), previous.metadata
	}
	if hasOwnMetadata {
		c.text(&o.metadata)
	}
	return o
}

func (c *codec) member(p **member) {
	m := *p
	if c.isReading {
		m = new(member)
	}
	c.text(&m.id, &m.clientID, &m.host)
	if c.isReading {
		m = newMember(m.id, m.clientID, m.host)
		*p = m
	}
	c.subscription(m)
	list(c, &m.assigned, func(a *assignment) {
		c.name(&a.topic)
		c.uuid(&a.topicID)
		list(c, &a.partitions, func(n *int32) { number(c, n) })
	})
}

// subscription encodes or decodes a member's subscription. A topic pattern is stored at the end of the list of topics, because
// the format of the record has no field for it.
func (c *codec) subscription(m *member) {
	hasPattern, names := m.pattern != "", m.topics
	if hasPattern {
		names = append(slices.Clone(names), m.pattern)
	}
	c.flags(&m.mayReadOthers, &hasPattern)
	list(c, &names, c.name)
	if !c.isReading {
		return
	}
	m.topics = names
	if last := len(names) - 1; hasPattern && last >= 0 {
		m.topics, m.pattern = names[:last], names[last]
	}
}

func (c *codec) progress(p *progress) {
	number(c, &p.source)
	c.uuid(&p.topicID)
	number(c, &p.readUntil, &p.polledUntil)
	list(c, &p.positions, func(p *position) {
		number(c, &p.Offset)
		number(c, &p.Epoch)
		number(c, &p.at)
	})
}
