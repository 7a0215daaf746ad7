package lag

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// Source provides the offsets of one coordinator. Sources are compared, so a new leader never sees the lag of an earlier
// term.
type Source interface {
	Shards() int
	// Scan visits each readable group of a shard once. Several shards may be scanned at once. The offsets of a
	// topic must be adjacent. After an error, the visited groups count nevertheless.
	Scan(shard int, visit func(id string, offsets []Offset)) error
	// Ranges returns the ranges of the partitions of those topics that exist. After an error, the returned ones count
	// nevertheless.
	Ranges(topics []string) (Ranges, error)
}

// Offset is a group's position in a partition.
type Offset struct {
	Topic     string
	Partition int32
	Offset    int64
}

// Uncommitted is the offset of a partition that is assigned to a member, but has no committed offset.
const Uncommitted = -1

// Range has the first offset of a partition, and the offset after its last record.
type Range struct{ Start, End int64 }

// Ranges contains ranges by topic and partition.
type Ranges = map[string]map[int32]Range

// Behind returns the lag of a committed offset. An offset can be beyond the end if its topic was created again.
func (r Range) Behind(offset int64) int64 { return max(r.End-offset, 0) }

// computation builds a Snapshot. Until the ranges are known, the data of its shards contains offsets instead of lags:
// for each topic its index, pairs of partition and offset, and the value end; then the value end.
type computation struct {
	*Snapshot
	keepPartitions bool

	mu      sync.Mutex       // guards indexes and the Snapshot while shards are scanned
	indexes map[string]int64 // of Snapshot.topics
}

// compute scans as many shards at a time as there are workers.
func compute(source Source, workers int, keepPartitions bool) *Snapshot {
	c := computation{Snapshot: &Snapshot{Began: time.Now(), shards: make([]shard, source.Shards())}, keepPartitions: keepPartitions, indexes: map[string]int64{}}
	var wg sync.WaitGroup
	for first := range workers {
		wg.Go(func() {
			var spare shard
			for i := first; i < len(c.shards); i += workers {
				spare = c.scan(source, i, spare)
			}
		})
	}
	wg.Wait()
	var byName Ranges
	byName, c.EndsUnknown = source.Ranges(c.topics)
	ranges := make([]map[int32]Range, len(c.topics))
	for i, name := range c.topics {
		ranges[i] = byName[name]
		c.work += len(ranges[i])
	}
	for i := range c.shards {
		c.subtract(&c.shards[i], ranges)
	}
	return c.Snapshot
}

// scan reads the offsets of a shard. It works in the memory of spare, and returns that memory for the next call.
func (c *computation) scan(source Source, i int, spare shard) shard {
	groups, data, work := spare.groups[:0], varints(spare.data[:0]), 0
	err := source.Scan(i, func(id string, offsets []Offset) {
		groups = append(groups, position{id, len(data)})
		work += 1 + len(offsets)
		for len(offsets) > 0 {
			topic := offsets[0].Topic
			data.add(c.index(topic))
			for ; len(offsets) > 0 && offsets[0].Topic == topic; offsets = offsets[1:] {
				if o := offsets[0]; o.Partition >= 0 {
					data.add(int64(o.Partition), o.Offset)
				}
			}
			data.add(end)
		}
		data.add(end)
	})
	slices.SortFunc(groups, func(a, b position) int { return strings.Compare(a.id, b.id) })
	c.shards[i] = shard{slices.Clone(groups), bytes.Clone(data)} // without spare capacity

	c.mu.Lock()
	defer c.mu.Unlock()
	c.work += work
	if err != nil {
		c.GroupsUnknown = cmp.Or(c.GroupsUnknown, fmt.Errorf("shard %d: %w", i, err))
	}
	return shard{groups, data}
}

func (c *computation) index(topic string) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	i, isKnown := c.indexes[topic]
	if !isKnown {
		i = int64(len(c.topics))
		c.indexes[topic], c.topics = i, append(c.topics, topic)
	}
	return i
}

// subtract replaces the offsets of a shard with their lags.
func (c *computation) subtract(s *shard, ranges []map[int32]Range) {
	var data, topics, partitions varints
	for i := range s.groups {
		r, uncommitted := varints(s.data[s.groups[i].at:]), int64(0)
		topics = topics[:0]
		for topic := r.next(); topic != end; topic = r.next() {
			sum, isKnown := int64(0), false
			partitions = partitions[:0]
			for partition := r.next(); partition != end; partition = r.next() {
				log, exists := ranges[topic][int32(partition)]
				switch offset := r.next(); {
				case exists && offset >= 0:
					sum, isKnown = sum+log.Behind(offset), true
					if c.keepPartitions {
						partitions.add(partition, log.Behind(offset))
					}
				case offset == Uncommitted && log.End > log.Start:
					uncommitted++
				}
			}
			if isKnown {
				topics.add(topic, sum, int64(len(partitions)))
				topics = append(topics, partitions...)
			}
		}
		s.groups[i].at = len(data)
		data.add(uncommitted)
		data = append(data, topics...)
		data.add(end)
	}
	s.data = bytes.Clone(data)
}
