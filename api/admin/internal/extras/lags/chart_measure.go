package lags

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
)

// These texts explain why the lag at a point of the chart is unknown or incomplete.
const (
	endsPending = "the brokers have not found all end offsets yet: try again"
	endsMissing = "the history has no end offsets for some times, and the brokers could not find them"
	endsDeleted = "the history has no end offsets for some times, and the brokers have deleted those records"
	topicsGone  = "the history has no end offsets for some times, and the topics of those times are gone"
	beyondEnd   = "at some times, an offset was beyond the end of its partition"
	noOffsets   = "at some times, the group had no offsets"
	uncommitted = "the lag leaves out partitions in which the group has no offset"
)

// logHistory is the part of coordinator.Node that has the samples of logs.
type logHistory interface {
	LogSamples(ctx context.Context, topic string) ([]history.LogSample, error)
	SampleSpacing(age time.Duration) time.Duration
}

// measure returns the lag at some points of a chart. If the lag is unknown or incomplete at some points, it also returns the most
// important reason.
//
// The stored samples before and after a point give bounds for a partition's end offset. The brokers supply the exact end offset
// if they still have the records. Otherwise the end offset is interpolated.
func (s *Service) measure(ctx context.Context, past logHistory, points []point, current []Partition, now int64) (measured []ChartPoint, unknown string) {
	c := chart{points: points, read: readTopics(current), now: now, hasAges: s.Logs.HasAges()}
	failure := c.findLogs(ctx, s.Logs, past)
	hasTimedOut := c.findEndsAndAges(ctx, s.Logs.PastAges)
	var firstReason string
	for i := range points {
		m, reason := c.measure(i)
		measured, firstReason = append(measured, m), cmp.Or(firstReason, reason)
	}
	switch {
	case failure != nil:
		return measured, failure.Error()
	case firstReason == endsMissing && hasTimedOut:
		return measured, endsPending
	case firstReason == "" && len(c.uncommitted) > 0:
		return measured, uncommitted
	}
	return measured, firstReason
}

// chart holds the work on one chart: its points, its queries to the history and the brokers, and their answers.
type chart struct {
	points       []point
	read         map[string]bool // the topics that the group reads now
	now          int64           // in milliseconds since 1970
	hasAges      bool            // the lag in seconds is turned on
	hasAllRanges bool            // the brokers have answered, so a partition without a range does not exist
	partitions   []*chartPartition
	// uncommitted are the partitions that have records, but no offset at the last point.
	uncommitted []timeline.Partition
}

// chartPartition is a partition whose offset range is known from the brokers or from stored samples.
type chartPartition struct {
	timeline.Query                // the questions to the brokers
	hasRange       bool           // the brokers have reported Query.Log
	line           *timeline.Line // the brokers' answers to Query; nil unless hasRange is set
	stored         []storedLag    // one for each point
}

func (c *chart) topics() []string {
	topics := maps.Clone(c.read)
	for _, p := range c.points {
		for partition := range p.offsets {
			topics[partition.Topic] = true
		}
	}
	return slices.Collect(maps.Keys(topics))
}

// findLogs gets the current ranges from the brokers, and the earlier ones from the history. After a failure, some are missing.
func (c *chart) findLogs(ctx context.Context, brokers Brokers, past logHistory) (failure error) {
	rangesCtx, cancel := context.WithTimeout(ctx, chartRangesTimeout)
	defer cancel()
	logs, rangesErr := brokers.Ranges(rangesCtx, c.topics())
	c.hasAllRanges = rangesErr == nil
	storedErr := c.findPartitions(ctx, past, logs)
	c.findUncommitted(logs)
	return cmp.Or(rangesErr, storedErr)
}

// findEndsAndAges searches the brokers' logs for past end offsets, and then for the ages of the committed offsets. The ends come
// first, because only an offset below the end has an age.
func (c *chart) findEndsAndAges(ctx context.Context, finder *timeline.Finder) (hasTimedOut bool) {
	ctx, cancel := context.WithTimeout(ctx, linesTimeout)
	defer cancel()
	c.askForEnds()
	c.findLines(ctx, finder)
	if c.hasAges {
		c.askForAges()
		c.findLines(ctx, finder)
	}
	return ctx.Err() != nil
}

// findPartitions fills c.partitions. For each partition and each point of the chart, it computes what the stored samples of the
// log say about the lag. It has only one topic's samples in memory at a time.
func (c *chart) findPartitions(ctx context.Context, past logHistory, logs lag.Ranges) (failure error) {
	spacing := func(at int64) int64 {
		return past.SampleSpacing(time.Duration(c.now-at) * time.Millisecond).Milliseconds()
	}
	used := positions{}
	for _, p := range c.points {
		maps.Copy(used, p.offsets)
	}
	for topic, numbers := range byTopic(used) {
		samples, err := past.LogSamples(ctx, topic)
		failure = cmp.Or(failure, err)
		samples = slices.DeleteFunc(samples, func(s history.LogSample) bool { return s.At >= c.now })
		samples = append(samples, logSampleOf(c.now, logs[topic]))
		for _, number := range numbers {
			stored := storedLogsOf(samples, number)
			if len(stored) == 0 {
				continue
			}
			q := &chartPartition{}
			q.Partition = timeline.Partition{Topic: topic, Number: number}
			q.Log, q.hasRange = logs[topic][number]
			for _, p := range c.points {
				q.stored = append(q.stored, stored.lagAt(p.at, p.offsets[q.Partition], spacing))
			}
			c.partitions = append(c.partitions, q)
		}
	}
	return failure
}

// findLines sends each partition's query to the brokers, and stores the answer in the partition's timeline.Line.
func (c *chart) findLines(ctx context.Context, finder *timeline.Finder) {
	var asked []*chartPartition
	var queries []timeline.Query
	for _, q := range c.partitions {
		if q.hasRange {
			asked, queries = append(asked, q), append(queries, q.Query)
		}
	}
	for i, line := range finder.Find(ctx, queries) {
		asked[i].line = line
	}
}

// askForEnds adds to each partition's query the times at which only the brokers know its exact end offset.
func (c *chart) askForEnds() {
	for _, q := range c.partitions {
		for i, p := range c.points {
			if offset, isCurrent := c.offsetIn(q, i); isCurrent && offset < q.Log.End && p.at < c.now && !q.isSettled(i, offset) {
				q.Ends = append(q.Ends, p.at)
			}
		}
	}
}

// isSettled reports whether the stored samples suffice for the end offset at a point of the chart, so that the brokers need not
// be asked. The samples before and after the point give a lower and an upper bound for the end offset. They suffice if the bounds
// are equal, if the group's offset had reached the upper bound, or if the brokers have deleted all records below the upper bound.
func (q *chartPartition) isSettled(point int, offset int64) bool {
	s := q.stored[point]
	return s.isKnown && s.high <= max(s.low, offset, q.Log.Start)
}

func (c *chart) findUncommitted(logs lag.Ranges) {
	if len(c.points) == 0 {
		return
	}
	last := c.points[len(c.points)-1]
	for _, p := range withRecords(logs, c.read) {
		if last.lacks(p) {
			c.uncommitted = append(c.uncommitted, p)
		}
	}
}

func (p point) lacks(partition timeline.Partition) bool {
	_, has := p.offsets[partition]
	return !has
}

// askForAges adds to each partition's query the points of the chart at which the group had lag, so that the brokers report the
// age of the unread records. The brokers must have answered the queries of askForEnds first.
func (c *chart) askForAges() {
	for _, q := range c.partitions {
		for i, p := range c.points {
			if offset, isCurrent := c.offsetIn(q, i); isCurrent {
				if end, unknown := c.endAt(q, i, offset); unknown == "" && max(offset, q.Log.Start) < end {
					q.Ages = append(q.Ages, timeline.Moment{At: p.at, End: end, Offsets: []int64{offset}})
				}
			}
		}
	}
}

// offsetIn returns the group's offset in partition q at a point of the chart. isCurrent reports whether that offset refers to the
// partition's current log, and not to an earlier one, such as that of a deleted topic.
func (c *chart) offsetIn(q *chartPartition, point int) (offset int64, isCurrent bool) {
	o, has := c.points[point].offsets[q.Partition]
	return o.offset, has && q.hasRange && !q.stored[point].isFormer && !restore.IsOtherTopic(o.topicID, q.Log.TopicID)
}

// endAt returns the end offset that the partition's current log had at a point of the chart. The argument offset is the group's
// offset at that point. If the group had no lag there, the result may be inexact.
func (c *chart) endAt(q *chartPartition, point int, offset int64) (end int64, unknown string) {
	at, s := c.points[point].at, q.stored[point]
	switch {
	case q.isSettled(point, offset):
		return s.end, ""
	case offset > q.Log.End && offset != unsubscribed:
		return 0, beyondEnd
	case at >= c.now, offset >= q.Log.End:
		return q.Log.End, ""
	}
	end, isFound := q.line.EndAt(at)
	isDeleted := end <= q.Log.Start && offset < end
	agreesWithSamples := s.low <= end && end <= s.high // a search by time can return a wrong end offset, because producers may set any timestamp
	isUsable := isFound && !isDeleted && agreesWithSamples
	switch {
	case s.isKnown && !isUsable:
		return s.end, ""
	case !isFound:
		return 0, endsMissing
	case isDeleted:
		return 0, endsDeleted
	}
	return end, ""
}

// lagAt returns the lag in a partition at a point. The result is empty if the group had no offset there, or if the topic is gone.
func (c *chart) lagAt(q *chartPartition, point int) (_ lag.Total, unknown string) {
	p, s := c.points[point], q.stored[point]
	offset, isCurrent := c.offsetIn(q, point)
	switch {
	case p.lacks(q.Partition):
		return lag.Total{}, ""
	case !isCurrent && s.isKnown:
		return s.total(offset, s.end), ""
	case !q.hasRange && !c.hasAllRanges:
		return lag.Total{}, endsMissing
	case !isCurrent:
		return lag.Total{}, ""
	}
	end, unknown := c.endAt(q, point, offset)
	if unknown != "" {
		return lag.Total{}, unknown
	}
	total := lag.Of(min(offset, end), lag.Range{Start: q.Log.Start, End: end}, q.line, p.at)
	_, hasAge := total.Age()
	wasDeletedSince := max(offset, s.start) < q.Log.Start
	needsSamples := wasDeletedSince || !hasAge
	if s.isKnown && needsSamples {
		return s.total(offset, end), ""
	}
	return total, ""
}

// measure sums the lag of all partitions at a point, or says why it is unknown.
func (c *chart) measure(point int) (m ChartPoint, unknown string) {
	p := c.points[point]
	m.At = p.at
	var total lag.Total
	for _, q := range c.partitions {
		part, unknown := c.lagAt(q, point)
		if unknown != "" { // a partial sum would look like a drop
			return m, unknown
		}
		total.Add(part)
	}
	records, isKnown := total.Lag()
	switch {
	case len(p.offsets) == 0:
		return m, noOffsets
	case !isKnown:
		return m, topicsGone
	case records == 0 && slices.ContainsFunc(c.uncommitted, p.lacks):
		return m, uncommitted
	}
	m.Records = &records
	if c.hasAges || records == 0 {
		m.Seconds = total.Seconds()
	}
	return m, ""
}
