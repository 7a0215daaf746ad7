package historystore

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	// minPacked is the smallest number of events for which packing them into a chunk saves space.
	minPacked = 8
	// settleTime is the age, in milliseconds, after which an event's record is final. Until then, the state machine may overwrite
	// the record if the event repeats.
	settleTime = int64(2 * history.RepeatWindow / time.Millisecond)
	// maxEventBytes limits the uncompressed size of one entity's minor and major events, and so the memory for a rewrite.
	maxEventBytes = 32 << 20
)

// contents is the decoded history of one entity, such as a group. All lists are sorted by time.
type contents struct {
	name         entity.Name
	samples      []sample
	minor, major []event
	unknown      []record // chunks that this release cannot read
	dropped      int      // the number of dropped events
}

// rewrite returns the new records for an entity's history. It also returns how many events it has dropped to fit the entity's
// share of the disk space. It drops unreadable chunks first. Next come samples or minor events, whichever take more space, and
// major events come last.
func rewrite(name entity.Name, old []record, l limits) (records []record, dropped int) {
	c := decode(name, old)
	c.expire(l)
	c.dropMinor(excessEvents(c.minor))
	c.dropMajor(excessEvents(c.major))
	for {
		samples, minor, major := c.packSamples(), c.packEvents(c.minor, minorEvents, l.now), c.packEvents(c.major, majorEvents, l.now)
		records = slices.Concat(samples, minor, major, c.unknown)
		excess := sizeOf(records) - l.share
		// The latest sample of the offsets is worth more than the oldest major event, such as a reset. So major events are
		// dropped before the last remaining sample, unless that sample is huge.
		hasHugeSample := len(c.samples) == 1 && sizeOf(samples) > l.share/2
		canThin := len(c.samples) > 1 || hasHugeSample
		switch {
		case excess <= 0:
			return records, c.dropped
		case len(c.unknown) > 0:
			c.unknown = nil
		case len(c.samples) > 1 && sizeOf(samples) >= sizeOf(minor):
			c.samples = everyNth(c.samples, 2)
		case len(c.minor) > 0:
			c.dropMinor(portion(len(c.minor), excess, sizeOf(minor)))
		case canThin || len(c.major) == 0:
			c.samples = nil
		default:
			c.dropMajor(portion(len(c.major), excess, sizeOf(major)))
		}
	}
}

// portion estimates how many of n events must be dropped to free excess bytes, if all of them together take size bytes. The
// estimate is rough, because events differ in size. So the result is between an eighth and a half of n, and the caller measures
// again.
func portion(n int, excess, size int64) int {
	return max(int(int64(n)*min(max(excess, size/8), size/2)/size), 1)
}

// excessEvents returns how many of the oldest events must be dropped so that the others fit in maxEventBytes.
func excessEvents(events []event) int {
	size := 0
	for i, e := range slices.Backward(events) {
		if size += len(e.value); size > maxEventBytes {
			return i + 1
		}
	}
	return 0
}

func decode(name entity.Name, records []record) *contents {
	c := &contents{name: name}
	for i := range records {
		r := &records[i]
		switch chunk, isChunk := r.header(); {
		case hasChunks(r.Stream) && !isChunk:
			c.unknown = append(c.unknown, *r)
		case hasSamples(r.Stream):
			c.samples = chunk.appendSamples(c.samples)
		case r.Stream == minorEvents, r.Stream == history.Events && isMinor(r.value):
			c.minor = r.appendEvents(c.minor)
		default:
			c.major = r.appendEvents(c.major)
		}
	}
	slices.SortStableFunc(c.samples, func(a, b sample) int { return cmp.Compare(a.at, b.at) })
	slices.SortFunc(c.minor, compareEvents)
	slices.SortFunc(c.major, compareEvents)
	return c
}

// expire deletes old entries and thins the samples.
func (c *contents) expire(l limits) {
	isExpired := func(e event) bool { return l.isExpired(e.at) }
	c.minor, c.major = slices.DeleteFunc(c.minor, isExpired), slices.DeleteFunc(c.major, isExpired)
	c.unknown = slices.DeleteFunc(c.unknown, func(r record) bool { return l.isExpired(r.At.UnixMilli()) })
	c.samples = thin(slices.DeleteFunc(c.samples, func(s sample) bool { return l.isExpired(s.at) }), l.now-l.doubt)
}

// dropMinor drops the n oldest minor events, and counts them in c.dropped. It does not count the event of a partition's first
// commit, because the periodic samples of the offsets have the same information.
func (c *contents) dropMinor(n int) {
	for _, stored := range c.minor[:n] {
		e, _ := history.DecodeEvent(stored.value)
		if e.Kind != history.Committed || slices.ContainsFunc(e.Changes, func(c history.Change) bool { return c.Before.Offset != history.None }) {
			c.dropped++
		}
	}
	c.minor = c.minor[n:]
}

// dropMajor drops the n oldest major events. It also drops the offset samples up to the last of these events, because the events
// may have changed the sampled offsets.
func (c *contents) dropMajor(n int) {
	if n == 0 {
		return
	}
	c.dropped += n
	last := c.major[n-1]
	if e, ok := history.DecodeEvent(last.value); ok {
		last.at = max(last.at, e.At.UnixMilli()) // one record can cover repetitions of its event, so the event may end after the time in the key
	}
	c.major, c.samples = c.major[n:], slices.DeleteFunc(c.samples, func(s sample) bool { return s.at <= last.at })
}

func (c *contents) key(stream history.Stream, at int64, sequence uint64) history.Key {
	return history.Key{Stream: stream, Name: c.name, At: time.UnixMilli(at).UTC(), Sequence: sequence}
}

// packSamples returns the records of all samples. The latest one goes into recentSamples, and the others into olderSamples.
func (c *contents) packSamples() (records []record) {
	if len(c.samples) == 0 {
		return nil
	}
	older, latest := c.samples[:len(c.samples)-1], &c.samples[len(c.samples)-1]
	for len(older) > 0 {
		var ch chunk
		for previous := new(sample); len(older) > 0 && (len(ch.body) < fullChunk || ch.count < minPacked); previous, older = &older[0], older[1:] {
			ch.addSample(previous, &older[0])
		}
		ch.compress()
		records = append(records, record{c.key(olderSamples, ch.first, 0), ch.bytes()})
	}
	var recent chunk
	recent.addSample(new(sample), latest)
	return append(records, record{recentKey(c.name), recent.bytes()})
}

// packEvents converts events to records. It packs most events into compressed chunks in the given stream. An event keeps a record
// of its own if it is a deletion, if the state machine may still overwrite it, or if there are too few events for a chunk.
func (c *contents) packEvents(events []event, stream history.Stream, now int64) (records []record) {
	var settled []event
	for _, e := range events {
		switch {
		case e.isDeletion:
			records = append(records, record{c.key(history.Deletions, e.at, e.sequence), e.value})
		case len(events) < minPacked || max(now-e.at, e.at-now) < settleTime:
			records = append(records, record{c.key(history.Events, e.at, e.sequence), e.value})
		default:
			settled = append(settled, e)
		}
	}
	for len(settled) > 0 {
		var ch chunk
		key := c.key(stream, settled[0].at, settled[0].sequence)
		for previous := new(event); len(settled) > 0 && len(ch.body) < fullChunk; previous, settled = &settled[0], settled[1:] {
			ch.addEvent(previous, &settled[0])
		}
		ch.compress()
		records = append(records, record{key, ch.bytes()})
	}
	return records
}

// appendChanges appends the writes that replace old records by new ones. It leaves equal records alone.
func appendChanges(writes []history.Record, old, records []record) []history.Record {
	obsolete := make(map[history.Key][]byte, len(old))
	for _, r := range old {
		obsolete[r.Key] = r.value
	}
	for _, r := range records {
		if value, exists := obsolete[r.Key]; !exists || !bytes.Equal(value, r.value) {
			writes = append(writes, history.Record{Key: r.Bytes(), Value: r.value})
		}
		delete(obsolete, r.Key)
	}
	for _, r := range old {
		if _, is := obsolete[r.Key]; is {
			writes = append(writes, history.Record{Key: r.Bytes()})
		}
	}
	return writes
}
