package lags

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/timeline"
)

const (
	// A range is divided into minSteps to maxSteps parts. Groups with many partitions get fewer, so that the brokers are
	// asked for about maxEnds ends.
	minSteps, maxSteps, maxEnds = 12, 100, 6000
	// chartRangesTimeout and linesTimeout limit the waits for the brokers. An unfinished search continues in the background.
	chartRangesTimeout = time.Second
	linesTimeout       = 2 * time.Second
)

// Chart is the lag of a group over time.
type Chart struct {
	Points  []ChartPoint
	Unknown string // why the lag at some points is unknown or incomplete
}

// ChartPoint is the lag at a time. Unknown values are nil.
type ChartPoint struct {
	At      int64
	Records *int64
	Seconds *float64
}

// Chart compares the offsets in a group's history with the ends that its partitions had at those times.
// Times are in milliseconds since 1970. With zeros, it covers the last hour.
func (s *Service) Chart(ctx context.Context, id string, since, until int64) (*Chart, error) {
	now := time.Now().UnixMilli()
	until = min(cmp.Or(until, now), now)
	since = cmp.Or(since, until-time.Hour.Milliseconds())
	if since < 0 || since >= until {
		return nil, status.Errorf(codes.InvalidArgument, "the range from %d to %d is empty: use a since_ms after 1970, before until_ms and before now", since, until)
	}
	node, err := s.node()
	if err != nil {
		return nil, err
	}
	p := plot{since: since, until: until, isWatching: node.Watcher() != nil, spacing: func(at int64) int64 {
		return node.SampleSpacing(time.Duration(now-at) * time.Millisecond).Milliseconds()
	}}
	offsets, err := s.currentPartitions(ctx, id)
	if err != nil {
		return nil, err
	}
	events, err := s.events(ctx, node, id, offsets, since, min(until+4*p.spacing(until), now), now)
	if err != nil {
		return nil, err
	}
	resp := &Chart{}
	if len(events) == 0 {
		return resp, nil
	}
	partitions := len(slices.MaxFunc(events, func(a, b history.Event) int { return cmp.Compare(len(a.Changes), len(b.Changes)) }).Changes)
	p.step = stepFor(until-max(since, events[0].At.UnixMilli()), int64(min(max(maxEnds/max(partitions, 1), minSteps), maxSteps)))
	points := p.choose(events)
	clearUnsubscribed(points, offsets)
	resp.Points, resp.Unknown = s.measure(ctx, points, offsets, now)
	return resp, nil
}

// currentPartitions returns nothing for a group of the broker that is not watched.
func (s *Service) currentPartitions(ctx context.Context, id string) ([]Partition, error) {
	node := s.Inspector.Node()
	_ = inspect.SyncWatcher(ctx, node, id, inspect.SyncPatience) // otherwise the chart lacks the latest events
	g, err := s.Inspector.GroupWithOffsets(ctx, id, inspect.IsWatching(node))
	switch {
	case inspect.IsAtBroker(err), inspect.IsHidden(err):
		return nil, nil
	case err != nil:
		return nil, err
	case g.IsShareGroup(): // it has no history
		return nil, nil
	}
	return PartitionsOf(g), g.BrokerFailure()
}

// unsubscribed stands for the offset in a topic that the group has left. No record waits behind it.
const unsubscribed = math.MaxInt64

// clearUnsubscribed ends the lag in the topics that the group has left. The history has no subscriptions, so a partition counts
// until its offset has reached the current one.
func clearUnsubscribed(points []point, current []Partition) {
	left := map[timeline.Partition]int64{}
	for _, o := range current {
		if o.IsUnsubscribed {
			left[o.TopicPartition] = o.Offset
		}
	}
	for i := 0; i < len(points) && len(left) > 0; i++ {
		points[i].offsets = maps.Clone(points[i].offsets)
		for p, offset := range left {
			if o, has := points[i].offsets[p]; has && o.offset == offset {
				points[i].offsets[p] = position{unsubscribed, o.topicID}
			}
		}
	}
}

// events returns the events of a range, from the last sample before it on. If the range ends now, the last event is a
// sample of the current offsets.
func (s *Service) events(ctx context.Context, node *coordinator.Node, id string, offsets []Partition, since, until, now int64) ([]history.Event, error) {
	last, err := node.GroupHistory(ctx, id, history.Query{Until: time.UnixMilli(since), Kinds: []history.Kind{history.Progress}, Last: 1})
	if err != nil {
		return nil, inspect.Status(err)
	}
	q := history.Query{Until: time.UnixMilli(until), Kinds: offsetKinds}
	if len(last) > 0 {
		q.Since = last[0].At
	}
	events, err := node.GroupHistory(ctx, id, q)
	if err != nil || until < now {
		return events, inspect.Status(err)
	}
	if len(offsets) == 0 && len(events) == 0 {
		return nil, nil
	}
	current := history.Event{At: time.UnixMilli(now), Kind: history.Progress}
	for _, o := range offsets {
		current.Changes = append(current.Changes, history.Change{Topic: o.Topic, Partition: o.Number, After: history.Position{Offset: o.Offset}})
	}
	return append(events, current), nil
}

// measure returns the lag at some points, and the reason if some are unknown.
func (s *Service) measure(ctx context.Context, points []point, current []Partition, now int64) (measured []ChartPoint, unknown string) {
	c := chart{points: points, read: readTopics(current), now: now, hasAges: s.Logs.HasAges()}
	rangesCtx, cancel := context.WithTimeout(ctx, chartRangesTimeout)
	defer cancel()
	logs, err := s.Logs.Ranges(rangesCtx, c.topics())
	c.askForEnds(logs)
	c.findUncommitted(logs)
	linesCtx, cancel := context.WithTimeout(ctx, linesTimeout)
	defer cancel()
	c.lines = s.Logs.PastAges.Find(linesCtx, c.queries)
	if c.hasAges {
		c.askForAges()
		c.lines = s.Logs.PastAges.Find(linesCtx, c.queries)
	}
	if err != nil {
		unknown = err.Error()
	}
	for _, p := range points {
		m := c.measure(p)
		if m.Records == nil && len(p.offsets) > 0 && linesCtx.Err() != nil {
			unknown = cmp.Or(unknown, "the brokers have not found all end offsets yet: try again")
		}
		measured = append(measured, m)
	}
	if unknown == "" && len(c.uncommitted) > 0 {
		unknown = "the lag leaves out partitions in which the group has no offset"
	}
	return measured, unknown
}

// chart has the questions to the brokers for some points, and their answers.
type chart struct {
	points  []point
	read    map[string]bool // the topics that the group reads now
	now     int64
	hasAges bool
	queries []timeline.Query // one for each partition whose range is known
	lines   []*timeline.Line // one for each query
	// uncommitted are the partitions that have records, but no offset at the last point.
	uncommitted []timeline.Partition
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

func (c *chart) askForEnds(logs lag.Ranges) {
	for topic, partitions := range logs {
		for number, log := range partitions {
			q := timeline.Query{Partition: timeline.Partition{Topic: topic, Number: number}, Log: log}
			isUsed := false
			for _, p := range c.points {
				offset, ok := p.offsetIn(q)
				isUsed = isUsed || ok
				if ok && offset < log.End && p.at < c.now {
					q.Ends = append(q.Ends, p.at)
				}
			}
			if isUsed {
				c.queries = append(c.queries, q)
			}
		}
	}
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

func (c *chart) askForAges() {
	for i := range c.queries {
		q := &c.queries[i]
		for _, p := range c.points {
			if offset, ok := p.offsetIn(*q); ok {
				if end, isKnown := c.endAt(i, p.at, offset); isKnown && offset < end {
					q.Ages = append(q.Ages, timeline.Moment{At: p.at, End: end, Offsets: []int64{offset}})
				}
			}
		}
	}
}

// offsetIn returns the group's offset in a partition. An offset of an earlier topic with the same name does not count.
func (p point) offsetIn(q timeline.Query) (int64, bool) {
	o, ok := p.offsets[q.Partition]
	return o.offset, ok && (o.topicID == q.Log.TopicID || o.topicID == [16]byte{} || q.Log.TopicID == [16]byte{})
}

// endAt returns the end that the partition of a query had at a time, as far as it matters for an offset.
func (c *chart) endAt(query int, at, offset int64) (end int64, isKnown bool) {
	log := c.queries[query].Log
	if at >= c.now || offset >= log.End {
		return log.End, true
	}
	end, isKnown = c.lines[query].EndAt(at)
	return end, isKnown && (end > log.Start || offset >= end) // otherwise the records of that time are deleted
}

func (c *chart) measure(p point) ChartPoint {
	var total lag.Total
	m := ChartPoint{At: p.at}
	for i, q := range c.queries {
		offset, ok := p.offsetIn(q)
		if !ok {
			continue
		}
		end, isKnown := c.endAt(i, p.at, offset)
		if !isKnown || offset > q.Log.End && offset != unsubscribed { // a partial sum would look like a drop
			return m
		}
		total.Add(lag.Of(min(offset, end), lag.Range{Start: q.Log.Start, End: end}, c.lines[i], p.at))
	}
	if records, isKnown := total.Lag(); isKnown && (records > 0 || !slices.ContainsFunc(c.uncommitted, p.lacks)) {
		m.Records = &records
		if c.hasAges || records == 0 {
			m.Seconds = total.Seconds()
		}
	}
	return m
}
