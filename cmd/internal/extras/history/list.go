// Package history has the commands of kcoord groups and kcoord offsets that show the history of a group, and restore its
// offsets from it.
package history

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/table"
)

// eventFlags select events of a group.
type eventFlags struct {
	Group string `arg:"" help:"Group id."`
	Since string `placeholder:"TIME" help:"Show only events since this time, for example 2026-09-01T12:00:00Z, or 2h for two hours ago. The default time zone is UTC."`
	Until string `placeholder:"TIME" help:"Show only events up to this time."`
	Limit int32  `default:"50" placeholder:"N" help:"Show at most this many events (default: ${default})."`
}

// eventsRequest returns a request for a group's offset changes, its changes of owner, and the gaps in its history. The argument
// more adds other classes of events. The request does not ask for the periodic samples of offsets.
func eventsRequest(more ...history.Class) *adminpb.ListGroupEventsRequest {
	return &adminpb.ListGroupEventsRequest{Kinds: history.KindNames(append(more, history.OffsetChanges, history.Moves, history.LostTimes)...)}
}

// list fetches the events that req and the flags select. It prints them as JSON or YAML if the user has asked for that format.
// Otherwise it passes them to the callback `show`, which prints them as text.
func (f *eventFlags) list(ctx context.Context, a *cli.AdminFlags, req *adminpb.ListGroupEventsRequest, show func([]*adminpb.GroupEvent) error) error {
	var err error
	if req.SinceMs, req.UntilMs, err = parseRange(f.Since, f.Until, f.Limit); err != nil {
		return err
	}
	req.Group, req.Limit = f.Group, f.Limit
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListGroupEvents(ctx, req)
		if err == nil && len(resp.GetEvents())+len(resp.GetWarnings()) == 0 && !resp.GetHistoryOff() {
			err = checkKnown(ctx, api, f.Group)
		} else if err == nil && len(resp.GetEvents()) == 0 {
			a.WarnIfMisspelt(ctx, f.Group)
		}
		if err == nil && !slices.ContainsFunc(resp.GetEvents(), func(e *adminpb.GroupEvent) bool { return len(e.GetChanges()) > 0 }) {
			api.SuggestTopics(ctx, f.Group, req.GetPartitions())
		}
		switch {
		case err != nil:
			return err
		case a.IsData():
			return errors.Join(a.PrintData(resp), warn(resp.GetWarnings()...))
		case len(resp.GetEvents()) == 0:
			err = a.PrintNote("no events")
		default:
			err = show(resp.GetEvents())
		}
		if resp.GetTruncated() {
			err = errors.Join(err, a.PrintNote("Some events are left out. To see them, raise --limit, or use --since and --until."))
		}
		return errors.Join(err, warn(resp.GetWarnings()...), warnIfOff(resp.GetHistoryOff()))
	})
}

// parseRange checks the flags --since, --until and --limit. A missing time is 0.
func parseRange(since, until string, limit int32) (sinceMs, untilMs int64, _ error) {
	var sinceErr, untilErr error
	if since != "" {
		sinceMs, sinceErr = cli.ParsePast("--since", since, time.Now())
	}
	if until != "" {
		untilMs, untilErr = cli.ParsePast("--until", until, time.Now())
	}
	if err := cli.JoinErrors([]error{sinceErr, untilErr, checkLimit(limit)}); err != nil {
		return 0, 0, err
	}
	if untilMs != 0 && untilMs < sinceMs {
		return 0, 0, usererror.Errorf("--until %s is before --since %s: swap them", until, since)
	}
	return sinceMs, untilMs, nil
}

func checkLimit(limit int32) error {
	if limit < 1 {
		return usererror.Errorf("--limit %d: use 1 or more", limit)
	}
	return nil
}

// checkKnown returns an error if a group neither exists nor has any history.
func checkKnown(ctx context.Context, api cli.API, group string) error {
	resp, err := api.ListGroupEvents(ctx, &adminpb.ListGroupEventsRequest{Group: group, Limit: 1})
	if err != nil || len(resp.GetEvents()) > 0 {
		return err
	}
	described, err := api.DescribeGroups(ctx, &adminpb.DescribeGroupsRequest{Groups: []string{group}, Broker: true})
	for _, g := range described.GetGroups() {
		if g.GetErrorCode() == int32(kerr.GroupIDNotFound.Code) {
			return usererror.Errorf("there is no group %q", group)
		}
	}
	return err
}

func warnIfOff(isOff bool) error {
	if !isOff {
		return nil
	}
	return warn("history.enable is false, so kcoord records no events now")
}

func warn(texts ...string) error {
	for _, text := range texts {
		if _, err := fmt.Fprintf(os.Stderr, "Warning: %s.\n", cli.Advice(table.Plain(text))); err != nil {
			return err
		}
	}
	return nil
}

// Offsets is kcoord offsets history.
type Offsets struct {
	eventFlags
	Topic      []string `sep:"none" placeholder:"TOPIC[:P,P]" help:"Show only this topic, optionally with partitions. May be repeated."`
	NoProgress bool     `help:"Leave out the samples of ordinary commits."`
}

// Run prints a row for each event and partition.
func (o *Offsets) Run(ctx context.Context, a *cli.AdminFlags) (err error) {
	req := eventsRequest()
	if !o.NoProgress {
		req = eventsRequest(history.Samples)
	}
	if req.Partitions, err = cli.ParseTopics(o.Topic); err != nil {
		return err
	}
	return o.list(ctx, a, req, func(events []*adminpb.GroupEvent) error {
		t := newEventTable()
		for _, e := range events {
			addRows(t, e)
		}
		return a.PrintTable(t, "")
	})
}

func newEventTable() *table.Table {
	return table.New("TIME", "EVENT", "TOPIC", ">PARTITION", ">BEFORE", ">AFTER", "BY")
}

// addRows adds a row for each partition of an event.
func addRows(t *table.Table, e *adminpb.GroupEvent) {
	at, kind, by := cli.FormatTime(e.GetAtMs()), formatKind(e), formatAuthor(e)
	if len(e.GetChanges()) == 0 {
		t.Row(at, kind, "", "", "", "", by)
	}
	for _, c := range e.GetChanges() {
		before, after := formatOffsets(e, c)
		t.Row(at, kind, c.GetTopic(), strconv.Itoa(int(c.GetPartition())), before, after, by)
	}
}

// formatOffsets formats the offsets before and after a change. A move of the group between kcoord and the broker does not change
// the offset, but its event stores only kcoord's side. So for a move, both results show the offset that kcoord had or received.
func formatOffsets(e *adminpb.GroupEvent, c *adminpb.OffsetMove) (before, after string) {
	before, after = cli.FormatOptional(c.Before), cli.FormatOptional(c.After)
	switch {
	case e.GetKind() == history.Taken.Name():
		return after, after
	case originOf(e) == history.MovedToBroker:
		return before, before
	case originOf(e) == history.Discarded:
		return before, "unknown"
	}
	return before, after
}

// Group is kcoord groups history.
type Group struct{ eventFlags }

// Run prints a paragraph for each event in a group's history, except for the periodic samples of its offsets.
func (g *Group) Run(ctx context.Context, a *cli.AdminFlags) error {
	req := eventsRequest(history.MemberEvents)
	return g.list(ctx, a, req, func(events []*adminpb.GroupEvent) error {
		for _, e := range events {
			if _, err := fmt.Print(FormatEvent(e)); err != nil {
				return err
			}
		}
		return nil
	})
}

// Deleted is kcoord groups deleted.
type Deleted struct {
	Pattern string `placeholder:"REGEXP" help:"List only groups whose id matches this regular expression (RE2) completely."`
	Limit   int32  `default:"1000" placeholder:"N" help:"List at most this many groups (default: ${default})."`
}

// Run lists the deleted and expired groups, the latest first.
func (d *Deleted) Run(ctx context.Context, a *cli.AdminFlags) error {
	if err := checkLimit(d.Limit); err != nil {
		return err
	}
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListDeletedGroups(ctx, &adminpb.ListDeletedGroupsRequest{Pattern: d.Pattern, Limit: d.Limit})
		if err != nil {
			return err
		}
		t := table.New("GROUP", "TIME", "EVENT", "BY")
		for _, g := range resp.GetGroups() {
			event := "deleted"
			if g.GetExpired() {
				event = "expired"
			}
			t.Row(g.GetGroup(), cli.FormatTime(g.GetAtMs()), event, formatActor(g.GetBy()))
		}
		err = a.Print(resp, t, "no deleted groups")
		if int(resp.GetTotal()) > t.Len() {
			err = errors.Join(err, a.PrintNote(fmt.Sprintf("These are the latest %d of %d groups. To see more, raise --limit, or use --pattern.", t.Len(), resp.GetTotal())))
		}
		return errors.Join(err, warn(resp.GetWarnings()...), warnIfOff(resp.GetHistoryOff()))
	})
}
