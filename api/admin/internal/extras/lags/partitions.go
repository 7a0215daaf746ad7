package lags

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Partition is the position of a group in a partition.
type Partition struct {
	entity.TopicPartition
	Offset         int64 // negative: none
	LeaderEpoch    int32
	Metadata       string
	IsCommitted    bool
	IsUnsubscribed bool // the group has left the topic
	IsUnassigned   bool // the group has members, and none of them has the partition

	isShare  bool
	shareLag int64 // see lag.OfShare

	// Measure sets these fields.
	Log          *lag.Range // nil: unknown
	Lag          lag.Total
	IsReadDenied bool // kcoord may not read the partition, so transaction markers count as lag

	// unread counts the records after the offset that still exist, and lost counts those that were deleted. Unlike Lag, both are
	// set even if the group no longer subscribes to the topic.
	unread, lost int64
}

// Lost returns the number of records that were deleted before the group committed their offsets. It is 0 in a topic that the
// group has left.
func (p *Partition) Lost() int64 { return p.lost - p.UnassignedLost() }

// UnassignedLost is like Lost, but for a topic to which the group no longer subscribes. It is 0 for other topics.
func (p *Partition) UnassignedLost() int64 {
	if !p.IsUnsubscribed {
		return 0
	}
	return p.lost
}

// Unassigned returns the number of unread records if the group has members and none of them has this partition. Otherwise it is
// 0.
func (p *Partition) Unassigned() int64 {
	switch {
	case p.Log == nil, !p.IsUnassigned:
		return 0
	case p.Offset < 0 && !p.IsUnsubscribed:
		return p.Log.End - p.Log.Start
	}
	return p.unread
}

// Uncommitted returns a partition without an offset. The log may be nil.
func Uncommitted(p entity.TopicPartition, log *lag.Range) Partition {
	return Partition{TopicPartition: p, Offset: -1, LeaderEpoch: -1, Log: log}
}

// Records returns the lag in records, or nil if it is unknown. It is negative for an offset beyond the end.
func (p *Partition) Records() *int64 {
	records, isKnown := p.Lag.Lag()
	switch {
	case !isKnown:
		return nil
	case p.counts() && p.Offset > p.Log.End:
		return new(p.Log.End - p.Offset)
	}
	return &records
}

// counts reports whether the records after the group's offset count as lag.
func (p *Partition) counts() bool { return p.Offset >= 0 && !p.IsUnsubscribed }

// hasFailed reports whether the broker has returned an error for this partition of a share group.
func (p *Partition) hasFailed() bool { return p.isShare && p.Offset < 0 }

func offsetsOf(g *inspect.Group) []entity.Offset {
	offsets := make([]entity.Offset, len(g.Offsets))
	for i, o := range g.Offsets {
		offsets[i] = entity.Offset{Topic: o.Topic, Partition: o.Partition, Offset: o.Offset}
	}
	return offsets
}

// PartitionsOf returns the committed offsets of a group, and then the other partitions of its members.
func PartitionsOf(g *inspect.Group) []Partition {
	if g.ShareProblem != nil {
		return nil
	}
	subscription, all := g.Subscription(), make([]Partition, 0, len(g.Offsets))
	for _, o := range g.Offsets {
		all = append(all, Partition{
			TopicPartition: entity.PartitionOf(o.Topic, o.Partition), Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata,
			IsCommitted: true, IsUnsubscribed: subscription.HasLeft(o.Topic), IsUnassigned: subscription.IsUnassigned(o.TopicPartition()),
			isShare: g.IsShareGroup(), shareLag: g.ShareLags[o.TopicPartition()],
		})
	}
	for _, p := range subscription.AssignedWithoutOffset(offsetsOf(g)) {
		all = append(all, Uncommitted(p, nil))
	}
	return all
}

// readTopics returns the topics that a group with these partitions reads.
func readTopics(partitions []Partition) map[string]bool {
	read := map[string]bool{}
	for _, p := range partitions {
		if !p.IsUnsubscribed {
			read[p.Topic] = true
		}
	}
	return read
}

// withRecords returns the non-empty partitions of the given topics, sorted.
func withRecords(logs lag.Ranges, topics map[string]bool) (all []entity.TopicPartition) {
	for topic := range topics {
		for number, log := range logs[topic] {
			if log.Start < log.End {
				all = append(all, entity.PartitionOf(topic, number))
			}
		}
	}
	slices.SortFunc(all, entity.TopicPartition.Compare)
	return all
}

// Measure fills in the offset range and the lag of each partition of some groups. It returns the offset ranges of all partitions
// of the groups' topics. If some ranges are unknown, the error says why.
func (l *Logs) Measure(ctx context.Context, groups ...[]Partition) (lag.Ranges, error) {
	return l.measureWith(ctx, map[string]bool{}, groups)
}

// measureWith is like Measure, but also returns the offset ranges of the topics in the argument topics. It adds the groups' own
// topics to that map.
func (l *Logs) measureWith(ctx context.Context, topics map[string]bool, groups [][]Partition) (lag.Ranges, error) {
	for p := range eachPartition(groups) {
		topics[p.Topic] = true
	}
	logs, err := l.Ranges(ctx, slices.Sorted(maps.Keys(topics)))
	now := time.Now().UnixMilli()
	lines := l.linesOf(ctx, logs, groups, now)
	earlier := map[entity.TopicPartition]*timeline.Line{} // what l.AllAges knows about each log; it may have read records that the broker has since deleted
	for p := range eachPartition(groups) {
		log, isKnown := logs[p.Topic][p.Number]
		if !isKnown || p.hasFailed() {
			continue
		}
		p.measure(log, lines[p.TopicPartition], now)
		if p.isBelowStart() {
			if earlier[p.TopicPartition] == nil {
				earlier[p.TopicPartition] = l.AllAges.Known(p.TopicPartition, log)
			}
			p.lost = lag.Of(p.Offset, log, earlier[p.TopicPartition], now).Lost()
		}
	}
	return logs, err
}

func eachPartition(groups [][]Partition) iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		for _, partitions := range groups {
			for i := range partitions {
				if !yield(&partitions[i]) {
					return
				}
			}
		}
	}
}

// measure sets the partition's offset range and lag. If line is nil, the age of the unread records is unknown.
func (p *Partition) measure(log lag.Range, line *timeline.Line, now int64) {
	p.Log = &log
	if p.Offset < 0 {
		return
	}
	p.Lag = lag.Of(p.Offset, log, line, now)
	if p.isShare {
		p.Lag = lag.OfShare(p.Offset, p.shareLag, log, line, now)
	}
	p.unread, _ = p.Lag.Lag()
	p.lost = p.Lag.Lost()
	if p.IsUnsubscribed {
		p.Lag = lag.Of(log.End, log, nil, now)
	} else {
		p.IsReadDenied = p.unread > 0 && line != nil && line.IsDenied()
	}
}

// linesOf searches for timestamps in the partitions that have lag.
func (l *Logs) linesOf(ctx context.Context, logs lag.Ranges, groups [][]Partition, now int64) map[entity.TopicPartition]*timeline.Line {
	if !l.HasAges() {
		return nil
	}
	behind := map[entity.TopicPartition][]int64{}
	for p := range eachPartition(groups) {
		if log := logs[p.Topic][p.Number]; p.Offset >= 0 && max(p.Offset, log.Start) < log.End {
			behind[p.TopicPartition] = append(behind[p.TopicPartition], p.Offset)
		}
	}
	var queries []timeline.Query
	for p, offsets := range behind {
		slices.Sort(offsets)
		log := logs[p.Topic][p.Number]
		queries = append(queries, timeline.Query{Partition: p, Log: log, Ages: []timeline.Moment{{At: now, End: log.End, Offsets: offsets}}})
	}
	lines := map[entity.TopicPartition]*timeline.Line{}
	for i, line := range l.findSome(ctx, queries) {
		lines[queries[i].Partition] = line
	}
	return lines
}

// findSome looks up the ages of records for a call about one group or a few groups. It has a time limit.
func (l *Logs) findSome(ctx context.Context, queries []timeline.Query) []*timeline.Line {
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout/2)
	defer cancel()
	return l.SomeAges.Find(ctx, queries)
}
