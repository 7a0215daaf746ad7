package web

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/text/table"
)

// maxEntries limits the entries in the web view "Events". That view is not paginated, because frequent events could then push a
// rare event to a later page.
const maxEntries = 60

// feedView shows the recent events of all groups.
type feedView struct {
	*view
	Range   timeRange
	Search  string
	List    *adminpb.ListEventsResponse // nil if it could not be read
	Entries []entry                     // the latest first
}

// entry is one event, or a series of similar ones.
type entry struct {
	*adminpb.EventSeries
	Latest event
}

func loadFeed(ctx context.Context, v *view) any {
	v.Title = "Events"
	f := &feedView{view: v, Range: v.chosenRange(timeRange{"24h", day}), Search: v.typed("q")}
	fetch(ctx, v, "the events", &f.List, v.api.ListEvents, &adminpb.ListEventsRequest{
		SinceMs: v.Now.Add(-f.Range.Length).UnixMilli(), Pattern: f.pattern(), Limit: maxEntries, Follow: true,
	})
	v.calls.Wait()
	for _, s := range slices.Backward(f.List.GetEntries()) {
		f.Entries = append(f.Entries, entry{s, event{s.GetEvent()}})
	}
	return f
}

// pattern returns a regular expression for the ids that contain the search text, ignoring case.
func (f *feedView) pattern() string {
	if f.Search == "" {
		return ""
	}
	return "(?is).*" + regexp.QuoteMeta(f.Search) + ".*"
}

// Ranges returns the ranges of time that a visitor can choose.
func (*feedView) Ranges() []timeRange { return timeRanges[:len(timeRanges)-1] }

// IsTruncated reports whether the view leaves out entries.
func (f *feedView) IsTruncated() bool { return int(f.List.GetTotal()) > len(f.Entries) }

// MoreCommand returns a command that lists more entries.
func (f *feedView) MoreCommand() string {
	since := fmt.Sprint(f.Range.Length.Hours(), "h")
	if f.Range.Length <= 30*day {
		since = f.Range.Name
	}
	if f.Search == "" {
		return f.Command("kcoord groups events --since %s --limit 10000", since)
	}
	return f.Command("kcoord groups events --since %s --limit 10000 --pattern %s", since, f.pattern())
}

// Undo returns the command that reverses a change of many groups, or "".
func (f *feedView) Undo(s *adminpb.EventSeries) string {
	if s.UndoCommand == nil {
		return ""
	}
	return f.Advice(table.Plain(s.GetUndoCommand()))
}

// Link returns a link to a group's page that keeps the feed's time range.
func (f *feedView) Link(id string) string { return groupLink(id) + "&range=" + f.Range.Name }

// Unnamed returns the number of groups that the entry does not name.
func (e entry) Unnamed() int { return max(int(e.GetGroupCount())-len(e.GetGroups()), 0) }
