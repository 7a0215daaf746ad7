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
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	// A chart divides its time range into minSteps to maxSteps intervals. A group with many partitions gets fewer intervals, so
	// that one chart asks the brokers for about maxEnds end offsets.
	minSteps, maxSteps, maxEnds = 12, 100, 6000
	// These timeouts limit the waits for the brokers. An unfinished search continues in the background.
	chartGroupTimeout  = 2 * time.Second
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

// Chart computes a group's past lag from the offsets in its history and the end offsets that its partitions had at those times.
// The arguments since and until are in milliseconds since 1970. If they are zero, the chart covers the last hour.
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
	offsets, currentErr := s.currentPartitions(ctx, id) // an error need not be fatal: the history can still yield the past lag while the group's broker is down
	readUntil := min(until+4*p.spacing(until), now)
	events, err := eventsOfRange(ctx, node, id, since, readUntil)
	switch {
	case err != nil:
		return nil, err
	case currentErr != nil && len(events) == 0:
		return nil, currentErr
	case currentErr != nil: // the history may lack the latest commits, so end the chart when the history was last up to date
		if w := node.Watcher(); w != nil && !w.Status().CurrentAt.IsZero() {
			p.until = min(until, max(events[len(events)-1].At.UnixMilli(), w.Status().CurrentAt.UnixMilli()))
		}
	case readUntil == now && len(offsets)+len(events) > 0:
		events = append(events, sampleOf(offsets, now))
	}
	resp := &Chart{}
	if len(events) == 0 {
		return resp, nil
	}
	partitions := len(slices.MaxFunc(events, func(a, b history.Event) int { return cmp.Compare(len(a.Changes), len(b.Changes)) }).Changes)
	p.step = stepFor(until-max(since, events[0].At.UnixMilli()), int64(min(max(maxEnds/max(partitions, 1), minSteps), maxSteps)))
	points := p.choose(events)
	clearUnsubscribed(points, offsets)
	resp.Points, resp.Unknown = s.measure(ctx, node, points, offsets, now)
	if currentErr != nil {
		resp.Unknown = cmp.Or(resp.Unknown, "the current offsets are unknown: "+status.Convert(currentErr).Message())
	}
	return resp, nil
}

// currentPartitions returns the current partitions of a group. It returns none if the broker owns the group and kcoord does not
// watch the broker's groups.
func (s *Service) currentPartitions(ctx context.Context, id string) ([]Partition, error) {
	node := s.Inspector.Node()
	_ = inspect.SyncWatcher(ctx, node, id, inspect.SyncPatience) // without this wait, the chart would lack the latest events
	ctx, cancel := context.WithTimeout(ctx, chartGroupTimeout)
	defer cancel()
	g, err := s.Inspector.GroupWithOffsets(ctx, id, inspect.IsWatching(node))
	switch {
	case inspect.IsAtBroker(err), inspect.IsHidden(err):
		return nil, nil
	case err != nil:
		return nil, err
	case g.IsShareGroup(): // kcoord keeps no history of share groups
		return nil, nil
	}
	return PartitionsOf(g), g.BrokerFailure()
}

// unsubscribed replaces a group's offset in a topic to which the group no longer subscribes. The value is higher than any real
// offset, so the lag is 0.
const unsubscribed = math.MaxInt64

// clearUnsubscribed removes the lag in the topics to which the group no longer subscribes. The history does not say when the
// group unsubscribed. So a partition's lag is removed at each point at which its offset equals the current committed offset. The
// other points keep their lag.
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

// eventsOfRange returns a group's events in a time range. The result begins earlier, at the last periodic sample of the group's
// offsets before the range, if there is one.
func eventsOfRange(ctx context.Context, node *coordinator.Node, id string, since, until int64) ([]history.Event, error) {
	last, err := node.GroupHistory(ctx, id, history.Query{Until: time.UnixMilli(since), Kinds: []history.Kind{history.Progress}, Last: 1})
	if err != nil {
		return nil, inspect.Status(err)
	}
	q := history.Query{Until: time.UnixMilli(until), Kinds: offsetKinds}
	if len(last) > 0 {
		q.Since = last[0].At
	}
	events, err := node.GroupHistory(ctx, id, q)
	return events, inspect.Status(err)
}

// sampleOf returns a group's current offsets as a history.Progress event, like the periodic offset samples in the history.
func sampleOf(offsets []Partition, now int64) history.Event {
	current := history.Event{At: time.UnixMilli(now), Kind: history.Progress}
	for _, o := range offsets {
		current.Changes = append(current.Changes, history.Change{Topic: o.Topic, Partition: o.Number, After: history.Position{Offset: o.Offset}})
	}
	return current
}
