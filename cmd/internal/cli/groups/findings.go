package groups

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

func hasNoFinding(g *adminpb.ListedGroup) bool { return len(g.GetFindings()) == 0 }

// sortByFindings puts the groups with the most urgent findings first, as the web page does. Groups of equal urgency are sorted by
// lag.
func sortByFindings(groups []*adminpb.ListedGroup) []*adminpb.ListedGroup {
	byUrgency := map[int][]*adminpb.ListedGroup{}
	for _, g := range groups {
		var findings []diagnosis.Finding
		for _, f := range g.GetFindings() {
			findings = append(findings, diagnosis.Finding{Kind: diagnosis.Kind(f.GetKind())})
		}
		urgency := diagnosis.Urgency(&diagnosis.Facts{Members: int(g.GetMembers()), IsIgnored: g.GetIgnored()}, findings)
		byUrgency[urgency] = append(byUrgency[urgency], g)
	}
	sorted := make([]*adminpb.ListedGroup, 0, len(groups))
	for _, urgency := range slices.Sorted(maps.Keys(byUrgency)) {
		slices.SortFunc(byUrgency[urgency], compareLag)
		sorted = append(sorted, byUrgency[urgency]...)
	}
	return sorted
}

// formatKinds returns the kind of a group's most serious finding and the number of its other findings, such as "stuck +1". If
// isWide is set, it lists the kinds of all findings.
func formatKinds(g *adminpb.ListedGroup, isWide bool) string {
	if g.GetIgnored() {
		return "(ignored)"
	}
	var kinds []string
	for _, f := range g.GetFindings() {
		kinds = append(kinds, f.GetKind())
	}
	if len(kinds) > 1 && !isWide {
		return fmt.Sprintf("%s +%d", kinds[0], len(kinds)-1)
	}
	return strings.Join(kinds, ",")
}

// formatFindings returns a paragraph for each note and finding of a group. The width 0 means no limit.
func formatFindings(g *adminpb.DescribedGroup, width int) string {
	var text strings.Builder
	for _, note := range cli.NotesOf(g) {
		fmt.Fprintf(&text, "\n%s\n", wrap(table.Plain(note), width))
	}
	for _, f := range g.GetFindings() {
		fmt.Fprintf(&text, "\n%s\n  %-12s %s\n", wrap("The group "+cli.Advice(table.Plain(f.GetText())), width), "finding", table.Plain(f.GetKind()))
		if f.SinceMs != nil {
			fmt.Fprintf(&text, "  %-12s %s\n", "since", cli.FormatTime(f.GetSinceMs()))
		}
		if command := f.GetCommand(); command != "" && command != shell.Command("kcoord groups describe %s", g.GetGroup()) {
			fmt.Fprintf(&text, "  %-12s %s\n", "next", cli.Advice(table.Plain(command)))
		}
		if f.SkipCommand != nil {
			fmt.Fprintf(&text, "  %-12s stop the consumers, and run\n  %-12s %s\n", "to skip it", "", cli.Advice(table.Plain(f.GetSkipCommand())))
		}
		if f.DismissCommand != nil {
			fmt.Fprintf(&text, "  %-12s %s\n", "to accept it", cli.Advice(table.Plain(f.GetDismissCommand())))
		}
	}
	return text.String()
}

// formatUnassigned returns a paragraph for each topic with unread records in partitions that no member has.
func formatUnassigned(g *adminpb.DescribedGroup, width int) string {
	var text strings.Builder
	for _, u := range cli.UnassignedOf(g) {
		fmt.Fprintf(&text, "\n%s\n", wrap(table.Plain(u.Text), width))
		if u.Command != "" {
			fmt.Fprintf(&text, "  %-12s %s\n", "to delete", cli.Advice(table.Plain(u.Command)))
		}
	}
	return text.String()
}

// wrap breaks a text between its words.
func wrap(text string, width int) string {
	var lines []string
	for width > 0 && len(text) > width {
		i := strings.LastIndexByte(text[:width+1], ' ')
		if i <= 0 {
			break
		}
		lines, text = append(lines, text[:i]), text[i+1:]
	}
	return strings.Join(append(lines, text), "\n")
}
