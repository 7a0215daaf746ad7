package lag

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/lag/timeline"
	"github.com/kcoord/kcoord/internal/panics"
)

// Source provides the offsets of one coordinator. Sources are compared, so a new leader never sees the lag of an earlier
// term.
type Source interface {
	Shards() int
	// Scan visits each readable group of a shard. If it visits a moving group twice, the second visit counts. Several
	// shards may be scanned at once. After an error, the visited groups count nevertheless.
	Scan(shard int, visit func(Scanned)) error
	// Ranges returns the ranges of the partitions of those topics that exist. After an error, the returned ones count
	// nevertheless. Two calls may run at once.
	Ranges(topics []string) (Ranges, error)
	// Lines answers queries about the timestamps of records, like timeline.Finder.
	Lines([]timeline.Query) []*timeline.Line
}

// Scanned is a group as a Source provides it.
type Scanned struct {
	ID         string
	IsAtBroker bool
	Members    int
	Offsets    []Offset // those of a topic are adjacent

	// A zero time is unknown.
	Committed        time.Time // of the latest commit
	Rebalanced       time.Time // without members, this is when the last one left
	RebalancingSince time.Time // zero: no rebalance runs
	RetainedSince    time.Time // without members, the retention time of the oldest offset counts from here

	// Active stands in for Members and Rebalanced. It is zero if the group has no members.
	//
	// Deprecated: Set those fields.
	Active time.Time
}

// BrokerError is an error of Scan that concerns only the broker's groups.
type BrokerError struct{ error }

// NewBrokerError returns nil for nil.
func NewBrokerError(err error) error {
	if err == nil {
		return nil
	}
	return BrokerError{err}
}

// Offset is a group's position in a partition.
type Offset struct {
	Topic     string
	Partition int32
	Offset    int64
	Committed int64 // in milliseconds since 1970; 0: unknown
}

// These values replace the offset of a partition.
const (
	Uncommitted  = -1 // it is assigned to a member, but has no committed offset
	Unsubscribed = -2 // the group has members, and none of them subscribes to its topic
)

// Range has the first offset of a partition, and the offset after its last record.
type Range = timeline.Log

// Ranges contains ranges by topic and partition.
type Ranges = map[string]map[int32]Range

// computation builds a Snapshot. Until the ranges are known, the data of its shards contains offsets instead of lags.
// A group begins with its activity. Then follow for each topic its index, the number, offset and commit time of each
// partition, and the value end; then the value end.
type computation struct {
	*Snapshot

	mu      sync.Mutex       // guards indexes, isOwn and the Snapshot while workers run
	indexes map[string]int64 // of Snapshot.topics
	isOwn   []bool           // a group of kcoord has the topic, by its index

	logs   [][]*log // by the index of the topic, and the partition
	filled []int    // the number of logs with records, by the index of the topic
	now    int64    // when the ends were known, in milliseconds since 1970
}

// log is a partition whose range is known.
type log struct {
	Range
	arrivals arrivals
	behind   []int64        // the offsets below its end
	line     *timeline.Line // nil if there are none
}

func (c *computation) log(topic, partition int64) *log {
	if logs := c.logs[topic]; partition < int64(len(logs)) {
		return logs[partition]
	}
	return nil
}

// Compute computes the lag once, without a Cache. The result has no trends.
func Compute(source Source, hasAges bool) *Snapshot { return compute(source, nil, 1, false, hasAges) }

// compute scans as many shards at a time as there are workers. The previous snapshot may be nil. After a panic, the
// result has no groups, and says why.
func compute(source Source, previous *Snapshot, workers int, keepPartitions, hasAges bool) *Snapshot {
	c := computation{Snapshot: &Snapshot{Began: time.Now(), shards: make([]shard, source.Shards()), HasPartitions: keepPartitions, HasAges: hasAges}, indexes: map[string]int64{}}
	if err := panics.Try(func() error { return c.run(source, previous, workers) }); err != nil {
		clear(c.shards) // they may contain offsets instead of lags
		c.GroupsUnknown, c.EndsUnknown, c.UnreadShards = err, err, len(c.shards)
	}
	return c.Snapshot
}

func (c *computation) run(source Source, previous *Snapshot, workers int) error {
	investigator, _ := source.(Investigator)
	if investigator != nil {
		investigator.Prepare()
	}
	spare := make([]shard, workers)
	if err := divide(len(c.shards), workers, func(worker, i int) { spare[worker] = c.scan(source, i, spare[worker]) }); err != nil {
		return err
	}
	byName, err := c.findRanges(source)
	if err != nil {
		return err
	}
	c.now, c.logs, c.filled = time.Now().UnixMilli(), make([][]*log, len(c.topics)), make([]int, len(c.topics))
	for i, name := range c.topics {
		for partition, r := range byName[name] {
			if missing := int(partition) + 1 - len(c.logs[i]); missing > 0 {
				c.logs[i] = append(c.logs[i], make([]*log, missing)...)
			}
			c.logs[i][partition] = &log{Range: r}
			if r.End > r.Start {
				c.filled[i]++
			}
		}
		c.work += len(byName[name])
	}
	if err := c.findLines(source, workers); err != nil {
		return err
	}
	if previous == nil {
		previous = &Snapshot{shards: make([]shard, len(c.shards))}
	}
	c.followArrivals(previous.arrivals)
	err = divide(len(c.shards), workers, func(_, i int) { c.subtract(&c.shards[i], previous.shards[i], previous.topics) })
	if err == nil && investigator != nil {
		c.evidence = investigator.Investigate(c.Snapshot, byName, previous.evidence)
	}
	return err
}

// findRanges asks separately for the topics that only the broker's groups read, so that their failures do not affect
// kcoord's groups. It fails only after a panic.
func (c *computation) findRanges(source Source) (Ranges, error) {
	var (
		own, others    []string
		all, ownRanges Ranges
	)
	for i, name := range c.topics {
		if c.isOwn[i] {
			own = append(own, name)
		} else {
			others = append(others, name)
		}
	}
	err := divide(2, 2, func(_, i int) {
		if i == 0 {
			ownRanges, c.EndsUnknown = source.Ranges(own)
		} else if len(others) > 0 {
			all, c.BrokerEndsUnknown = source.Ranges(others)
		}
	})
	if all == nil {
		return ownRanges, err
	}
	maps.Copy(all, ownRanges)
	return all, err
}

// lacksEnds reports whether a partition of a topic may exist although it has no range.
func (c *computation) lacksEnds(topic int64) bool {
	if c.isOwn[topic] {
		return c.EndsUnknown != nil
	}
	return c.BrokerEndsUnknown != nil
}

// divide calls do for the numbers below n. Each worker is a goroutine. It fails if do panics.
func divide(n, workers int, do func(worker, i int)) error {
	var wg sync.WaitGroup
	errs := make([]error, workers)
	for worker := range workers {
		wg.Go(func() {
			for i := worker; i < n && errs[worker] == nil; i += workers {
				errs[worker] = panics.Catch(func() { do(worker, i) })
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// findLines asks for the timestamps at the offsets of all groups that lag.
func (c *computation) findLines(source Source, workers int) error {
	if !c.HasAges {
		return nil
	}
	for _, s := range c.shards {
		for r := varints(s.data); len(r) > 0; {
			readActivity(&r, 0)
			for topic := r.next(); topic != end; topic = r.next() {
				for partition := r.next(); partition != end; partition = r.next() {
					if l, offset, _ := c.log(topic, partition), r.next(), r.next(); l != nil && offset >= 0 && offset < l.End {
						l.behind = append(l.behind, offset)
					}
				}
			}
		}
	}
	var (
		queries []timeline.Query
		asked   []*log
	)
	for topic, logs := range c.logs {
		for partition, l := range logs {
			if l == nil || l.behind == nil {
				continue
			}
			asked, queries = append(asked, l), append(queries, timeline.Query{
				Partition: timeline.Partition{Topic: c.topics[topic], Number: int32(partition)}, Log: l.Range,
				Ages: []timeline.Moment{{At: c.now, End: l.End, Offsets: l.behind}},
			})
			l.behind = nil
		}
	}
	if err := divide(len(queries), workers, func(_, i int) { slices.Sort(queries[i].Ages[0].Offsets) }); err != nil {
		return err
	}
	for i, line := range source.Lines(queries) {
		asked[i].line = line
		if line.IsDenied() && asked[i].End > asked[i].Start {
			c.Denied++
		}
	}
	return nil
}

// scan reads the offsets of a shard. It works in the memory of spare, and returns that memory for the next call.
func (c *computation) scan(source Source, i int, spare shard) shard {
	groups, data, work := spare.groups[:0], varints(spare.data[:0]), 0
	err := source.Scan(i, func(g Scanned) {
		groups = append(groups, position{g.ID, len(data)})
		work += 1 + len(g.Offsets)
		a := activityOf(&g)
		a.appendTo(&data, millis(c.Began))
		for offsets := g.Offsets; len(offsets) > 0; {
			topic := offsets[0].Topic
			data.add(c.index(topic, !g.IsAtBroker))
			for ; len(offsets) > 0 && offsets[0].Topic == topic; offsets = offsets[1:] {
				if o := offsets[0]; o.Partition >= 0 {
					data.add(int64(o.Partition), o.Offset, a.committed-o.Committed)
				}
			}
			data.add(end)
		}
		data.add(end)
	})
	if errors.Is(err, panics.ErrRecovered) { // the last group may lack its end, and readers would never stop
		groups, data = nil, nil
	}
	slices.SortFunc(groups, func(a, b position) int {
		if c := strings.Compare(a.id, b.id); c != 0 {
			return c
		}
		return b.at - a.at
	})
	groups = slices.CompactFunc(groups, func(a, b position) bool { return a.id == b.id })
	c.shards[i] = shard{groups: slices.Clone(groups), data: bytes.Clone(data)} // without spare capacity

	c.mu.Lock()
	defer c.mu.Unlock()
	c.work += work
	if errors.As(err, &BrokerError{}) {
		c.BrokerUnknown, c.shards[i].watchProblem = cmp.Or(c.BrokerUnknown, err), err
	} else if err != nil {
		c.GroupsUnknown = cmp.Or(c.GroupsUnknown, fmt.Errorf("shard %d: %w", i, err))
		c.UnreadShards++
	}
	return shard{groups: groups, data: data}
}

func (c *computation) index(topic string, isOwn bool) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	i, isKnown := c.indexes[topic]
	if !isKnown {
		i = int64(len(c.topics))
		c.indexes[topic], c.topics, c.isOwn = i, append(c.topics, topic), append(c.isOwn, false)
	}
	c.isOwn[i] = c.isOwn[i] || isOwn
	return i
}

// subtract replaces the offsets of a shard with their lags. The arguments old and oldTopics are from the previous snapshot.
func (c *computation) subtract(s *shard, old shard, oldTopics []string) {
	var (
		data, topics, partitions, late varints
		hasUnknown, hasLost            bool
	)
	for i, p := range s.groups {
		r := varints(s.data[p.at:])
		g := Group{activity: readActivity(&r, millis(c.Began)), now: c.now, names: c.topics, late: late[:0]}
		for len(old.groups) > 0 && old.groups[0].id < p.id {
			old.groups = old.groups[1:]
		}
		var previous Group
		if len(old.groups) > 0 && old.groups[0].id == p.id {
			previous = old.group(old.groups[0], oldTopics)
		}
		firstCommits := previous.firstCommits()
		topics = topics[:0]
		for topic := r.next(); topic != end; topic = r.next() {
			var sum Total
			uncommitted := c.filled[topic] // also those without a member, because a stuck consumer may have left
			unknown := g.unknown()
			partitions = partitions[:0]
			for partition := r.next(); partition != end; partition = r.next() {
				offset, committed, l := r.next(), g.committed-r.next(), c.log(topic, partition)
				if offset == Unsubscribed {
					uncommitted = 0
				} else if offset >= 0 && l != nil && l.End > l.Start {
					uncommitted--
				}
				one := c.lagOf(topic, offset, l, &g)
				if one.partitions == 0 {
					continue
				}
				if one.records > 0 {
					one.recordAge = c.noteWait(&g, l, one, l.waitAt(offset, one.age, c.now))
				}
				if one.recordAge > 0 {
					waiting := slowest{topic, partition, offset, one.records, one.recordAge, committed}
					if first, isKnown := firstCommits[waiting.position(c.topics)]; isKnown {
						waiting.committed = min(committed, first)
					}
					g.consider(waiting)
				}
				sum.Add(one)
				g.Add(one)
				if c.HasPartitions {
					partitions.add(partition, one.records, one.age)
				}
			}
			g.Uncommitted += uncommitted
			if unknown = g.unknown() - unknown; sum.partitions > 0 || unknown > 0 {
				topics.add(topic)
				sum.appendTo(&topics)
				topics.add(int64(uncommitted), int64(unknown), int64(len(partitions)))
				topics = append(topics, partitions...)
			}
		}
		if g.unknown() > 0 {
			g.addUnknown()
		}
		hasUnknown, hasLost = hasUnknown || g.unknown() > 0, hasLost || g.lost+g.maybeLost > 0
		g.follow(&previous)
		s.groups[i].at, late = len(data), g.late
		g.appendTo(&data)
		data = append(data, topics...)
		data.add(end)
	}
	s.data, s.now = bytes.Clone(data), c.now

	c.mu.Lock()
	defer c.mu.Unlock()
	c.HasUnknown, c.HasLost = c.HasUnknown || hasUnknown, c.HasLost || hasLost
}

// lagOf returns the lag of an offset, and counts it in the group if its end or age is unknown. The result has no
// partitions if the number of records is unknown. The log is nil if the partition has no range.
func (c *computation) lagOf(topic, offset int64, l *log, g *Group) (one Total) {
	switch {
	case l == nil:
		if c.lacksEnds(topic) && offset != Unsubscribed {
			g.WithoutEnd++
		}
	case offset == Unsubscribed:
		one.partitions = 1
	case offset >= 0:
		one = Of(offset, l.Range, l.line, c.now)
		if offset > l.End {
			g.BeyondEnd++
		} else if one.age == unknownAge && c.HasAges {
			g.WithoutAge++
		}
	}
	return one
}

// noteWait counts a partition with lag in its group, and returns its value for Total.recordAge.
func (c *computation) noteWait(g *Group, l *log, one Total, w wait) (recordAge int64) {
	isLate := w.likely >= diagnosis.Late.Milliseconds()
	mayBeMarker := one.records == 1 && one.recordAge == 0
	switch {
	case !c.HasAges:
	case one.age == unknownAge && (!w.isBounded && !isLate || mayBeMarker && isLate):
		g.withoutWait++
	case one.age > 0 && mayBeMarker && isLate:
		g.unreadable++
	}
	if mayBeMarker {
		return 0
	}
	g.waited = max(g.waited, w.seen)
	if isLate {
		g.arriving += l.arrivals.perMinute(c.now)
	}
	if !c.HasAges { // without reads, aborted records would make the group look stuck
		return 0
	}
	return max(w.likely, 1)
}

// millis returns 0 for the zero time.
func millis(t time.Time) int64 { return max(t.UnixMilli(), 0) }
