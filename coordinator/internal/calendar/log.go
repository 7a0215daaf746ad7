package calendar

import (
	"encoding/binary"
	"time"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/codec/varint"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/storage"
)

// calendarShard is the log that holds the calendar's only record.
const calendarShard = upgrade.LedgerShard - 2

// key is the key of the calendar's record. It does not begin with one of Kafka's record types, so indexes assign the record to no
// group or transactional id. The value consists of varints: the date, the number of jumps, and the fields of each jump. A later
// release may append more.
const key = "kcoord.calendar"

// load reads the stored date and jumps. If none are stored, the date is that of the shards' latest record, or 0.
func (c *Calendar) load() (date int64, jumps []jump, err error) {
	if err := c.reopen(); err != nil {
		return 0, nil, err
	}
	err = c.log.Read(max(c.log.End()-1, 0), func(_ storage.Offset, r storage.Record) error {
		if string(r.Key) == key {
			date, jumps = decode(r.Value)
		}
		return nil
	})
	if err == nil && date == 0 {
		for _, id := range c.o.Shards {
			date = max(date, lastWrite(c.o.Backend, id))
		}
	}
	return date, jumps, err
}

func decode(value []byte) (date int64, jumps []jump) {
	r := varint.Reader{Rest: value}
	date = r.Int()
	for range r.Count() {
		jumps = append(jumps, jump{at: r.Int(), by: r.Int(), stop: r.Int()})
	}
	if r.IsDamaged {
		return 0, nil
	}
	return date, jumps
}

// lastWrite returns the date of a shard's last record, or 0. An unreadable shard reports its error when the node opens it.
func lastWrite(b storage.Backend, id storage.ShardID) (date int64) {
	log, err := b.Open(id, func(storage.Offset, error) {})
	if err != nil {
		return 0
	}
	// Search backwards from the end, because compaction may have removed the last records.
	for from, step := log.End(), storage.Offset(1); from > 0 && date == 0 && err == nil; step *= 2 {
		from = max(from-step, 0)
		err = log.Read(from, func(_ storage.Offset, r storage.Record) error {
			date = max(date, r.Time.UnixMilli())
			return nil
		})
	}
	return date
}

// reopen opens the calendar's log. It is also called after a failed append, because the log then accepts no records until it is
// opened again.
func (c *Calendar) reopen() error {
	log, err := c.o.Backend.Open(calendarShard, func(storage.Offset, error) {})
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = log
	return nil
}

func (c *Calendar) store() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.append(c.readLocked())
}

// append writes the calendar's record without waiting for a sync. It writes nothing if the disk is so full that writes would
// block: see package room.
//
// REQUIRES: mu held.
func (c *Calendar) append(now time.Time, current *clocks) error {
	if c.o.Space.Level() >= diskspace.Blocked {
		return nil
	}
	value := binary.AppendVarint(nil, now.UnixMilli())
	value = binary.AppendVarint(value, int64(len(current.jumps)))
	for _, j := range current.jumps {
		value = binary.AppendVarint(value, j.at)
		value = binary.AppendVarint(value, j.by)
		value = binary.AppendVarint(value, j.stop)
	}
	return c.log.Append([]storage.Record{{Key: []byte(key), Value: value, Time: now}})
}
