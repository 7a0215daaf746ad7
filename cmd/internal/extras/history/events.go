package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Events is kcoord groups events.
type Events struct {
	Since   string `placeholder:"TIME" help:"Show only events since this time, for example 2026-09-01T12:00:00Z, or 2h for two hours ago. The default time zone is UTC. Default: a day before --until."`
	Until   string `placeholder:"TIME" help:"Show only events up to this time. Default: now."`
	Pattern string `placeholder:"REGEXP" help:"Show only groups whose id matches this regular expression (RE2) completely."`
	Limit   int32  `default:"100" placeholder:"N" help:"Show at most this many entries (default: ${default})."`
}

// Run prints a paragraph for each event or series of events, the oldest first.
func (e *Events) Run(ctx context.Context, a *cli.AdminFlags) error {
	since, until, err := parseRange(e.Since, e.Until, e.Limit)
	if err != nil {
		return err
	}
	if e.Since == "" {
		since = cmp.Or(until, time.Now().UnixMilli()) - (24 * time.Hour).Milliseconds()
	}
	return a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := listAll(ctx, api, &adminpb.ListEventsRequest{SinceMs: since, UntilMs: until, Pattern: e.Pattern, Limit: e.Limit})
		switch {
		case err != nil:
			return err
		case a.IsData():
			err = a.PrintData(resp)
		case len(resp.GetEntries()) == 0:
			err = a.PrintNote("no events since " + cli.FormatTime(since))
		default:
			err = printEntries(a, resp)
		}
		if n := resp.GetPendingGroups(); n > 0 {
			err = errors.Join(err, warn("the list may lack events of "+table.Count(int64(n), "group")+", because events arrive faster than kcoord reads them: use --pattern"))
		}
		return errors.Join(err, warn(resp.GetWarnings()...), warnIfOff(resp.GetHistoryOff()))
	})
}

// listAll repeats a ListEvents request until kcoord has read the history of all groups, or has stopped making progress.
func listAll(ctx context.Context, api cli.API, req *adminpb.ListEventsRequest) (*adminpb.ListEventsResponse, error) {
	const maxSetbacks = 3 // progress can be lost, because a new leader reads the history from the start
	for previous, setbacks := int32(math.MaxInt32), 0; ; {
		resp, err := cli.Call(ctx, api.ListEvents, req)
		pending := resp.GetPendingGroups()
		if pending >= previous {
			setbacks++
		}
		if err != nil || pending == 0 || setbacks == maxSetbacks {
			return resp, err
		}
		fmt.Fprintf(os.Stderr, "Reading the history: %s to go.\n", table.Count(int64(pending), "group"))
		previous = pending
	}
}

func printEntries(a *cli.AdminFlags, resp *adminpb.ListEventsResponse) error {
	for _, s := range resp.GetEntries() {
		if _, err := fmt.Print(formatSeries(s)); err != nil {
			return err
		}
	}
	if shown := len(resp.GetEntries()); shown < int(resp.GetTotal()) {
		return a.PrintNote(fmt.Sprintf("These are %d of %d entries, the latest of each kind. To see more, raise --limit, or use --since, --until or --pattern.", shown, resp.GetTotal()))
	}
	return nil
}

// formatSeries returns a paragraph about one event, or about a series of similar events.
func formatSeries(s *adminpb.EventSeries) string {
	const examples = 3
	e, groups := s.GetEvent(), s.GetGroups()
	subject, what := strings.Join(groups[:min(len(groups), examples)], ", "), table.Plain(formatKind(e)+formatBy(e))
	if e.GetRebalance() != nil {
		what = e.GetKind()
	}
	var details []string
	repeats := fmt.Sprintf("%s since %s", table.Count(s.GetEventCount(), "time"), cli.FormatTime(s.GetFirstMs()))
	switch {
	case len(groups) > 1:
		details = append(details, repeats, table.Plain(subject)+" and others; -o json lists all")
		subject = table.Count(int64(s.GetGroupCount()), "group")
	case s.GetEventCount() > 1:
		details = append(details, repeats+"; this is the latest")
	}
	if len(groups) == 1 && e.GetRebalance() != nil {
		what += ": " + FormatCause(e.GetRebalance().GetRebalance())
	}
	if len(groups) == 1 && len(e.GetChanges()) > 0 {
		details = append(details, "partitions: "+table.Plain(formatPartitions(e.GetChanges())))
	}
	if s.UndoCommand != nil {
		details = append(details, "to undo: "+cli.Advice(table.Plain(s.GetUndoCommand())))
	}
	headline := fmt.Sprintf("%s  %s  %s", cli.FormatTime(e.GetAtMs()), table.Plain(subject), what)
	return strings.Join(append([]string{headline}, details...), "\n  ") + "\n"
}
