package historystore

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/codec/varint"
	"github.com/kcoord/kcoord/internal/model/history"
)

// sample contains all offsets of a group at one time. The parts that rarely change stay encoded, and samples share them.
type sample struct {
	at int64 // in milliseconds
	// partitions encodes each topic's name, id and partition count, followed by its partition numbers. Each number is stored as
	// the difference from the previous one.
	partitions []byte
	epochs     []byte // a varint for each partition
	offsets    []int64
}

// newSample builds a sample from the field After of each change.
func newSample(at time.Time, changes []history.Change) sample {
	s := sample{at: at.UnixMilli(), partitions: make([]byte, 0, 64+len(changes)), epochs: make([]byte, 0, len(changes)), offsets: make([]int64, 0, len(changes))}
	for len(changes) > 0 {
		first, n := &changes[0], 1
		for n < len(changes) && changes[n].Topic == first.Topic && changes[n].After.TopicID == first.After.TopicID {
			n++
		}
		s.partitions = binary.AppendVarint(varint.AppendSized(varint.AppendSized(s.partitions, first.Topic), first.After.TopicID[:]), int64(n))
		var previous int32
		for i := range n {
			c := &changes[i]
			s.partitions, previous = binary.AppendVarint(s.partitions, int64(c.Partition-previous)), c.Partition
			s.epochs, s.offsets = binary.AppendVarint(s.epochs, int64(c.After.LeaderEpoch)), append(s.offsets, c.After.Offset)
		}
		changes = changes[n:]
	}
	return s
}

// event is the reverse of newSample. The result is false for a damaged sample.
func (s *sample) event() (history.Event, bool) {
	changes := make([]history.Change, 0, len(s.offsets))
	r, epochs := varint.Reader{Rest: s.partitions}, varint.Reader{Rest: s.epochs}
	for len(r.Rest) > 0 {
		c := history.Change{Topic: string(r.Sized()), Before: history.Position{Offset: history.None, LeaderEpoch: -1}}
		copy(c.After.TopicID[:], r.Sized())
		for range r.Count() {
			if len(changes) == len(s.offsets) {
				return history.Event{}, false
			}
			c.Partition += int32(r.Int())
			c.After.Offset, c.After.LeaderEpoch = s.offsets[len(changes)], int32(epochs.Int())
			changes = append(changes, c)
		}
	}
	e := history.Event{At: time.UnixMilli(s.at).UTC(), Kind: history.Progress, Changes: changes}
	return e, !r.IsDamaged && !epochs.IsDamaged && len(changes) == len(s.offsets)
}

// addSample appends s to the chunk, encoded as its difference from previous. previous is the chunk's last sample, or the zero
// sample if the chunk is empty. Partitions or epochs that have not changed are encoded as an empty string.
func (c *chunk) addSample(previous, s *sample) {
	b := binary.AppendVarint(c.body, s.at-previous.at)
	base := previous.offsets
	if bytes.Equal(s.partitions, previous.partitions) && len(s.offsets) == len(base) {
		b = varint.AppendSized(b, "")
	} else {
		b, base = binary.AppendVarint(varint.AppendSized(b, s.partitions), int64(len(s.offsets))), make([]int64, len(s.offsets))
	}
	if bytes.Equal(s.epochs, previous.epochs) {
		b = varint.AppendSized(b, "")
	} else {
		b = varint.AppendSized(b, s.epochs)
	}
	for i, offset := range s.offsets {
		b = binary.AppendVarint(b, offset-base[i])
	}
	c.body = b
	c.add(s.at)
}

// nextSample reads the next sample from r into s, which must hold the previous sample. It returns false at the end, and for a
// damaged sample.
func nextSample(r *varint.Reader, s *sample) bool {
	if len(r.Rest) == 0 {
		return false
	}
	s.at += r.Int()
	if partitions := r.Sized(); len(partitions) > 0 {
		s.partitions, s.offsets = partitions, make([]int64, r.Count())
	}
	if epochs := r.Sized(); len(epochs) > 0 {
		s.epochs = epochs
	}
	for i := range s.offsets {
		s.offsets[i] += r.Int()
	}
	if len(s.offsets) == 0 {
		r.Fail()
	}
	return !r.IsDamaged
}

// appendSamples appends the samples of a chunk, up to the first damaged one.
func (c *chunk) appendSamples(all []sample) []sample {
	var s sample
	for r := c.open(); nextSample(&r, &s); s.offsets = slices.Clone(s.offsets) {
		all = append(all, s)
	}
	return all
}

// ReadSamples returns the last samples in a record of the stream history.RecentSamples, oldest first. It leaves out damaged ones.
func ReadSamples(value []byte) (all []history.Event) {
	c, ok := parseChunk(value)
	if !ok {
		return nil
	}
	const most = 3 // enough to show how fast the group advances
	samples := c.appendSamples(nil)
	for _, s := range samples[max(len(samples)-most, 0):] {
		if e, ok := s.event(); ok {
			all = append(all, e)
		}
	}
	return all
}

// hourlyAge is the age from which the history keeps the fewest offset samples. See spacingAt.
const hourlyAge = 72 * time.Hour

// spacingAt returns the time between the samples that are kept at the given age, in milliseconds.
func spacingAt(age int64) int64 {
	const minute, hour = 60_000, 3_600_000
	switch {
	case age < 6*hour:
		return 1
	case age < hourlyAge.Milliseconds():
		return 10 * minute
	}
	return hour
}

// thin divides time into periods, and keeps only the last sample of each. spacingAt gives the length of a period, which grows
// with the age of the samples.
func thin(samples []sample, now int64) []sample {
	kept := samples[:0]
	for i, s := range samples {
		if i+1 < len(samples) {
			next := samples[i+1].at
			if spacing := spacingAt(now - next); s.at/spacing == next/spacing {
				continue
			}
		}
		kept = append(kept, s)
	}
	return kept
}

// everyNth keeps the last sample, and every nth one before it.
func everyNth(samples []sample, n int) []sample {
	kept := samples[:0]
	for i, s := range samples {
		if (len(samples)-1-i)%n == 0 {
			kept = append(kept, s)
		}
	}
	return kept
}
