//go:build kafka

package watchtest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// run runs a command that must succeed.
func run(t *testing.T, n *rig.Node, args ...string) string {
	t.Helper()
	out, err := n.Admin(args...)
	rig.Check(t, err)
	return out
}

// refusal runs a command that must fail with one line, and returns that line.
func refusal(t *testing.T, n *rig.Node, args ...string) string {
	t.Helper()
	out, err := n.Admin(args...)
	_, line, _ := strings.Cut(out, "kcoord: ")
	if err == nil || strings.Count(line, "\n") != 1 {
		t.Fatalf("kcoord %s did not fail with one line:\n%s", strings.Join(args, " "), out)
	}
	return line
}

// history returns the group's events without the samples. It asks again while kcoord warns that it is behind.
func (g group) history(n *rig.Node) *adminpb.ListGroupEventsResponse {
	g.t.Helper()
	resp := new(adminpb.ListGroupEventsResponse)
	rig.Retry(g.t, "the history of "+g.id, func() error {
		out, err := n.Admin("groups", "history", g.id, "--limit", "10000", "-o", "json")
		if err != nil {
			return err
		}
		if strings.Contains(out, "may lack changes") {
			return fmt.Errorf("it is not current: %s", out)
		}
		var first json.RawMessage // warnings follow
		rig.Check(g.t, json.NewDecoder(strings.NewReader(out)).Decode(&first))
		return protojson.Unmarshal(first, resp)
	})
	return resp
}

// changes returns the group's events without samples and rebalances.
func (g group) changes(n *rig.Node) []*adminpb.GroupEvent {
	g.t.Helper()
	return slices.DeleteFunc(g.history(n).GetEvents(), func(e *adminpb.GroupEvent) bool {
		return e.GetKind() == "rebalanced"
	})
}

// summary has the form "reset 100>20 by kcoord". It has the offsets of partition 0, and the client id of an author.
func summary(e *adminpb.GroupEvent) string {
	offset := func(o *int64) string {
		if o == nil {
			return ""
		}
		return fmt.Sprint(*o)
	}
	text := e.GetKind()
	for _, c := range e.GetChanges() {
		if c.GetPartition() == 0 {
			text += " " + offset(c.Before) + ">" + offset(c.After)
		}
	}
	switch by := e.GetBy(); {
	case by.GetUser() != "":
		text += " by kcoord"
	case by != nil:
		text += " by " + by.GetClientId()
	}
	if e.GetCount() > 1 {
		text += fmt.Sprintf(" (%d times)", e.GetCount())
	}
	return text
}

// expectChanges compares the summaries of all changes. It does not wait for them, because a command must show all that
// the broker has acknowledged.
func (g group) expectChanges(n *rig.Node, want ...string) {
	g.t.Helper()
	var got []string
	for _, e := range g.changes(n) {
		got = append(got, summary(e))
	}
	if !slices.Equal(got, want) {
		g.t.Fatalf("the history of %s has\n  %q, want\n  %q:\n%s", g.id, got, want, run(g.t, n, "groups", "history", g.id))
	}
}

// expectRebalances fails the test unless the history shows that members with these client ids have come and gone.
func (g group) expectRebalances(n *rig.Node, clients ...string) {
	g.t.Helper()
	var joined, left []string
	for _, e := range g.history(n).GetEvents() {
		joined, left = append(joined, e.GetRebalance().GetJoined()...), append(left, e.GetRebalance().GetLeft()...)
	}
	slices.Sort(joined)
	slices.Sort(left)
	if len(joined) < len(clients) || !slices.Equal(joined, left) {
		g.t.Errorf("%q have joined %s, and %q have left; want %q", joined, g.id, left, clients)
	}
}

// undo reverses the latest change, and checks the offset at the group's coordinator.
func (g group) undo(n *rig.Node, want int64) string {
	g.t.Helper()
	out := run(g.t, n, "offsets", "undo", g.id, "--yes")
	g.expectOffset(want)
	return out
}

// undoLatest is like undo, for a change that is too small to be the obvious choice.
func (g group) undoLatest(n *rig.Node, want int64) {
	g.t.Helper()
	changes := slices.DeleteFunc(g.changes(n), func(e *adminpb.GroupEvent) bool { return e.GetKind() != "reset" })
	at := time.UnixMilli(changes[len(changes)-1].GetAtMs())
	run(g.t, n, "offsets", "undo", g.id, "--event", at.UTC().Format(time.RFC3339Nano), "--yes")
	g.expectOffset(want)
}

// restore finds the group among the deleted ones, and restores it.
func (g group) restore(n *rig.Node) {
	g.t.Helper()
	rig.Expect(g.t, run(g.t, n, "groups", "deleted"), g.id+` +\S+ +deleted`)
	run(g.t, n, "groups", "restore", g.id, "--yes")
}
