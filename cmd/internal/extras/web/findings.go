package web

import (
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

// finding is a sentence about a problem. If Noun is set, the sentence consists of Noun, Name and Text, in this order.
type finding struct {
	Key              string // identifies the finding across updates, even if its text changes
	Tone             string // the CSS class for the finding's color: "bad" or "warn"
	Noun, Name, Link string
	Text             string
	Since            *shownTime // nil if unknown
	Age              string     // how long ago Since was
	Command          string     // may be empty
	Note             string     // about the command; may be empty
	SkipCommand      string     // may be empty
	DismissCommand   string     // may be empty
	Groups           []string   // if one command has changed the offsets of several groups by accident: some of these groups
	Unnamed          int        // the number of affected groups that are not in Groups
	Folded           []finding  // hidden findings; if set, this finding is only the line that expands them
}

// groupFinding converts a finding of the admin API. The page does not judge groups itself.
func (v *view) groupFinding(id string, f *adminpb.Finding) finding {
	shown := finding{Tone: findingTone(f), Noun: "Group", Name: id, Link: groupLink(id), Text: v.Advice(text(f.GetText())), Command: v.Advice(table.Plain(f.GetCommand()))}
	shown.SkipCommand, shown.DismissCommand = v.Advice(table.Plain(f.GetSkipCommand())), v.Advice(table.Plain(f.GetDismissCommand()))
	shown.Key = short(f.GetKind()) + " " + shown.Link
	if f.SinceMs != nil {
		shown.Since, shown.Age = new(v.Time(f.GetSinceMs())), v.Ago(f.GetSinceMs())
	}
	return shown
}

func findingTone(f *adminpb.Finding) string {
	if f.GetSevere() {
		return "bad"
	}
	return "warn"
}

// Notes says how the setting lag.rules affects the group, and when the group will have caught up.
func (g *groupView) Notes() []string { return cli.NotesOf(g.Group) }

// findingLabel returns the kind of a finding in a few words.
func findingLabel(f *adminpb.Finding) string { return short(strings.ReplaceAll(f.GetKind(), "-", " ")) }

// isLagProblem reports whether one of the findings is about the lag. The page highlights a rising lag only in that case, because
// the lag of a healthy group also rises and falls.
func isLagProblem(findings []*adminpb.Finding) bool {
	return slices.ContainsFunc(findings, func(f *adminpb.Finding) bool {
		return slices.Contains([]string{"commits-refused", "stuck", "no-members", "falling-behind"}, f.GetKind())
	})
}
