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

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/timeline"
)

const (
	// A range is divided into minSteps to maxSteps parts. Groups with many partitions get fewer, so that the brokers are
	// asked for about maxEnds ends.
	minSteps, maxSteps, maxEnds = 12, 100, 6000
	// rangesTimeout and linesTimeout limit the waits for the brokers. An unfinished search continues in the background.
	rangesTimeout = time.Second
	linesTimeout  = 2 * time.Second
)

// ListGroupLag compares the offsets in a group's history with the ends that its partitions had at those times.
func (s *Server) ListGroupLag(ctx context.Context, req *adminpb.ListGroupLagRequest) (*adminpb.ListGroupLagResponse, error) {
	now := time.Now().UnixMilli()
	until := min(cmp.Or(req.GetUntilMs(), now), now)
	since := cmp.Or(req.GetSinceMs(), until-time.Hour.Milliseconds())
	if since < 0 || since >= until {
		return nil, status.Errorf(codes.InvalidArgument, "the range from %d to %d is empty: use a since_ms after 1970, before until_ms and before now", since, until)
	}
	node, err := s.Backend.Node()
	if err != nil {
		return nil, err
	}
	p := plot{since: since, until: until, isWatching: node.Watcher() != nil, spacing: func(at int64) int64 {
		return node.SampleSpacing(time.Duration(now-at) * time.Millisecond).Milliseconds()
	}}
	offsets, err := s.Backend.Offsets(ctx, req.GetGroup())
	if err != nil {
		return nil, err
	}
	events, err := s.events(ctx, node, req.GetGroup(), offsets, since, min(until+4*p.spacing(until), now), now)
	if err != nil {
		return nil, err
	}
	resp := &adminpb.ListGroupLagResponse{HistoryOff: !node.HasHistory()}
	if len(events) == 0 {
		return resp, nil
	}
	partitions := len(slices.MaxFunc(events, func(a, b history.Event) int { return cmp.Compare(len(a.Changes), len(b.Changes)) }).Changes)
	p.step = stepFor(until-max(since, events[0].At.UnixMilli()), int64(min(max(maxEnds/max(partitions, 1), minSteps), maxSteps)))
	points := p.choose(events)
	clearUnsubscribed(points, offsets)
	resp.Points, resp.EndsUnknown = s.measure(ctx, points, offsets, now)
	return resp, nil
}

// unsubscribed stands for the offset in a topic that the group has left. No record waits behind it.
const unsubscribed = math.MaxInt64

// clearUnsubscribed ends the lag in the topics that the group has left. The history has no subscriptions, so a partition counts
// until its offset has reached the current one.
func clearUnsubscribed(points []point, current []*adminpb.PartitionOffset) {
	left := map[timeline.Partition]int64{}
	for _, o := range current {
		if o.GetUnsubscribed() {
			left[timeline.Partition{Topic: o.Topic, Number: o.Partition}] = o.Offset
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
func (s *Server) events(ctx context.Context, node *coordinator.Node, id string, offsets []*adminpb.PartitionOffset, since, until, now int64) ([]history.Event, error) {
	last, err := node.GroupHistory(ctx, id, history.Query{Until: time.UnixMilli(since), Kinds: []history.Kind{history.Progress}, Last: 1})
	if err != nil {
		return nil, s.Backend.Status(err)
	}
	q := history.Query{Until: time.UnixMilli(until), Kinds: offsetKinds}
	if len(last) > 0 {
		q.Since = last[0].At
	}
	events, err := node.GroupHistory(ctx, id, q)
	if err != nil || until < now {
		return events, s.Backend.Status(err)
	}
	if len(offsets) == 0 && len(events) == 0 {
		return nil, nil
	}
	current := history.Event{At: time.UnixMilli(now), Kind: history.Progress}
	for _, o := range offsets {
		current.Changes = append(current.Changes, history.Change{Topic: o.Topic, Partition: o.Partition, After: history.Position{Offset: o.Offset}})
	}
	return append(events, current), nil
}

// measure returns the lag at some points, and the reason if some are unknown.
func (s *Server) measure(ctx context.Context, points []point, current []*adminpb.PartitionOffset, now int64) (measured []*adminpb.LagPoint, unknown string) {
	c := chart{points: points, read: readTopics(current), now: now, hasAges: s.Backend.HasAges()}
	rangesCtx, cancel := context.WithTimeout(ctx, rangesTimeout)
	defer cancel()
	logs, err := s.Backend.Ranges(rangesCtx, c.topics())
	c.askForEnds(logs)
	c.findUncommitted(logs)
	linesCtx, cancel := context.WithTimeout(ctx, linesTimeout)
	defer cancel()
	c.lines = s.Backend.Lines(linesCtx, c.queries)
	if c.hasAges {
		c.askForAges()
		c.lines = s.Backend.Lines(linesCtx, c.queries)
	}
	unknown = errorText(err)
	for _, p := range points {
		m := c.measure(p)
		if m.Lag == nil && len(p.offsets) > 0 && linesCtx.Err() != nil {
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

func readTopics(current []*adminpb.PartitionOffset) map[string]bool {
	read := map[string]bool{}
	for _, o := range current {
		if !o.GetUnsubscribed() {
			read[o.Topic] = true
		}
	}
	return read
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
	for topic := range c.read {
		for number, log := range logs[topic] {
			if partition := (timeline.Partition{Topic: topic, Number: number}); log.Start < log.End && last.lacks(partition) {
				c.uncommitted = append(c.uncommitted, partition)
			}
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

func (c *chart) measure(p point) *adminpb.LagPoint {
	var total lag.Total
	m := &adminpb.LagPoint{AtMs: p.at}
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
		m.Lag = &records
		if c.hasAges || records == 0 {
			m.LagSeconds = total.Seconds()
		}
	}
	return m
}
