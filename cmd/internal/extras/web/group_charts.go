package web

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/extras/web/chart"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// charts are the charts of a group. They share their axis of time.
type charts struct {
	Lag, Offsets chart.Plot
	LagUnknown   string   // why the lag has gaps
	InSeconds    bool     // Lag is in seconds instead of records
	Chosen       string   // the partition that the visitor has chosen for Offsets, or ""
	Legend       []string // a label for each line of Offsets
	Zone         string   // the time zone of Ticks
	Ticks        []chart.Tick
	Lanes        paged[lane]
	Rebalances   []chart.Mark
}

func (g *groupView) draw(lag *adminpb.ListGroupLagResponse, exact, samples []*adminpb.GroupEvent) charts {
	events := slices.Concat(samples, exact)
	slices.SortStableFunc(events, func(a, b *adminpb.GroupEvent) int { return cmp.Compare(a.GetAtMs(), b.GetAtMs()) })
	axis := g.axis(lag.GetPoints(), events)
	var changes, rebalances []chart.Event
	if r := g.Group.GetRebalance(); r != nil && r.DurationMs == nil {
		rebalances = append(rebalances, chart.Event{Since: r.GetBeganMs(), At: axis.To, Title: "This rebalance is running. " + sentence(r.GetCause())})
	}
	for _, e := range newestFirst(exact) {
		mark := chart.Event{At: e.GetAtMs(), Label: e.Label(), Title: g.Time(e.GetAtMs()).Local + " " + e.Label() + ". " + e.What()}
		if r := e.GetRebalance().GetRebalance(); r != nil {
			mark.Label, mark.Since = "", e.GetAtMs()-r.GetDurationMs() // rebalances come in bursts, which leave no room for labels
			rebalances = append(rebalances, mark)
		} else if e.IsUndoable() && !e.IsWork() || e.GetKind() == "gap" {
			changes = append(changes, mark)
		}
	}
	c := charts{
		LagUnknown: lag.GetEndsUnknown(), InSeconds: g.Param("unit") == "seconds", Chosen: partitions(g.chosenPartition()),
		Zone: axis.ZoneName(), Ticks: axis.Ticks(),
		Lanes: pageOf(g.view, "lanes", g.lanes(axis, exact), 12), Rebalances: axis.Marks(rebalances),
	}
	c.Lag = chart.Area(axis, lagLine(lag.GetPoints(), c.InSeconds), c.InSeconds)
	lines := g.offsetLines(axis, events)
	c.Offsets, c.Legend = chart.Steps(axis, lines), legend(lines)
	c.Lag.Marks = axis.Marks(changes)
	c.Offsets.Marks = c.Lag.Marks
	return c
}

// axis returns the time axis for the range that the visitor has chosen. If the visitor has chosen none and the history is short,
// the axis is shortened so that the history fills the chart.
func (g *groupView) axis(lag []*adminpb.LagPoint, events []*adminpb.GroupEvent) chart.Axis {
	now := g.Now.UnixMilli()
	axis := chart.Axis{From: now - g.Range.Length.Milliseconds(), To: now, Zone: g.Zone}
	if g.Param("range") != "" || len(events) == 0 {
		return axis
	}
	first := events[0].GetAtMs() - events[0].GetRebalance().GetRebalance().GetDurationMs()
	if i := slices.IndexFunc(lag, func(p *adminpb.LagPoint) bool { return p.Lag != nil }); i >= 0 {
		first = min(first, lag[i].GetAtMs())
	}
	axis.From = max(axis.From, now-max((now-first)*51/50, (10*time.Second).Milliseconds()))
	return axis
}

func lagLine(points []*adminpb.LagPoint, inSeconds bool) chart.Line {
	line := chart.Line{Name: "Lag"}
	for _, p := range points {
		point := chart.Point{At: p.GetAtMs(), Value: p.GetLag(), IsGap: p.Lag == nil}
		if inSeconds {
			point.Value, point.IsGap = int64(p.GetLagSeconds()), p.LagSeconds == nil
		}
		line.Points = append(line.Points, point)
	}
	return line
}

// maxLines is the number of colors for lines.
const maxLines = 6

// offsetLines returns the lines of the offsets chart, one for each partition. If there are too many partitions, each line shows
// the sum of a topic's offsets, or one line shows the sum of all.
func (g *groupView) offsetLines(axis chart.Axis, events []*adminpb.GroupEvent) []chart.Line {
	now := &adminpb.GroupEvent{AtMs: axis.To, Kind: "progress"}
	for _, o := range g.Group.GetOffsets() {
		now.Changes = append(now.Changes, &adminpb.OffsetMove{Topic: o.GetTopic(), Partition: o.GetPartition(), After: new(o.GetOffset())})
	}
	events = append(movesAsSamples(events), now)

	// Extend each partition's first known offset back to the start of the chart. Otherwise the sum of the offsets would jump
	// wherever a partition first appears in the history.
	offsets, chosen := map[entity.TopicPartition]*int64{}, g.chosenPartition()
	for _, e := range events {
		for _, m := range e.GetChanges() {
			id := entity.PartitionOf(m.GetTopic(), m.GetPartition())
			isHidden := chosen != nil && id != entity.PartitionOf(chosen[0].Topic, chosen[0].Partitions[0])
			if _, isKnown := offsets[id]; isKnown || isHidden {
				continue
			}
			offsets[id] = m.Before
			if e.GetKind() == "progress" {
				offsets[id] = m.After
			}
		}
	}
	lines, lineOf := assignLines(slices.Collect(maps.Keys(offsets)))
	sums, counts := make([]int64, len(lines)), make([]int, len(lines))
	count := func(id entity.TopicPartition, sign int) {
		if offset := offsets[id]; offset != nil {
			sums[lineOf[id]] += int64(sign) * *offset
			counts[lineOf[id]] += sign
		}
	}
	for id := range offsets {
		count(id, 1)
	}
	apply := func(e *adminpb.GroupEvent, offset func(*adminpb.OffsetMove) *int64) {
		isChanged := e == now
		for _, m := range e.GetChanges() {
			id := entity.PartitionOf(m.GetTopic(), m.GetPartition())
			if _, isShown := lineOf[id]; isShown {
				count(id, -1)
				offsets[id], isChanged = offset(m), true
				count(id, 1)
			}
		}
		for i := range lines {
			if isChanged {
				lines[i].Points = append(lines[i].Points, chart.Point{At: e.GetAtMs(), Value: sums[i], IsGap: counts[i] == 0})
			}
		}
	}
	for _, e := range events {
		if e.GetKind() != "progress" {
			apply(e, func(m *adminpb.OffsetMove) *int64 { return m.Before })
		}
		apply(e, func(m *adminpb.OffsetMove) *int64 { return m.After })
	}
	return lines
}

// movesAsSamples replaces each event that moves the group between kcoord and the broker with a sample: an event that only states
// the group's offsets. Otherwise the chart's lines would have a gap.
func movesAsSamples(events []*adminpb.GroupEvent) []*adminpb.GroupEvent {
	events = slices.Clone(events)
	for i, e := range events {
		if e.GetKind() == "taken" || e.GetKind() == "given-back" {
			events[i] = &adminpb.GroupEvent{AtMs: e.GetAtMs(), Kind: "progress"}
			for _, m := range e.GetChanges() {
				events[i].Changes = append(events[i].Changes, &adminpb.OffsetMove{Topic: m.GetTopic(), Partition: m.GetPartition(), After: cmp.Or(m.After, m.Before)})
			}
		}
	}
	return events
}

// legend returns the label of each line. If consecutive lines are partitions of the same topic, only the first label includes the
// topic's name.
func legend(lines []chart.Line) (names []string) {
	previous := ""
	for _, line := range lines {
		split := strings.LastIndex(line.Name, " ") + 1
		name := line.Name
		if name[:split] == previous {
			name = name[split:]
		}
		names, previous = append(names, name), line.Name[:split]
	}
	return names
}

// assignLines returns at most maxLines empty lines, and the index of the line of each partition.
func assignLines(ids []entity.TopicPartition) (lines []chart.Line, lineOf map[entity.TopicPartition]int) {
	slices.SortFunc(ids, entity.TopicPartition.Compare)
	sizes := map[string]int{}
	for _, id := range ids {
		sizes[id.Topic]++
	}
	lineOf = map[entity.TopicPartition]int{}
	for i, id := range ids {
		switch isNewTopic := i == 0 || id.Topic != ids[i-1].Topic; {
		case len(ids) <= maxLines:
			lines = append(lines, chart.Line{Name: fmt.Sprint(shortTopic(id.Topic), " ", id.Number)})
		case len(sizes) <= maxLines && isNewTopic:
			lines = append(lines, chart.Line{Name: shortTopic(id.Topic) + ", sum of " + count(sizes[id.Topic], "partition")})
		case i == 0:
			lines = append(lines, chart.Line{Name: "sum of " + count(len(ids), "partition") + " in " + count(len(sizes), "topic")})
		}
		lineOf[id] = len(lines) - 1
	}
	return lines, lineOf
}
