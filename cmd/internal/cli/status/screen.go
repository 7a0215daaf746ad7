package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

const (
	// maxHeight limits the lines of the screen. A terminal has 24 lines, and two of them are left for an error and the prompt.
	maxHeight    = 22
	defaultWidth = 80
	minWidth     = 40
	// maxGapLines limits the lines that say why parts of the status are unknown.
	maxGapLines = 5
	// shortProblem is the maximum number of lines for each problem's text. It applies only if the full texts do not fit.
	shortProblem = 3
	// oldFindings is how old the findings must be before the screen shows their age.
	oldFindings = 10 * time.Second

	wideCommand = "kcoord status -o wide"
)

// screen formats a report for people.
type screen struct {
	style  table.Style
	isWide bool // nothing is cut or left out
}

func (s screen) width() int { return max(cmp.Or(s.style.Width, defaultWidth), minWidth) }

func (s screen) format(r *report) string {
	top := slices.Concat(s.summaryLines(r), []string{""}, s.gapLines(r))
	var notes []string
	if f := r.Findings; f != nil && f.AgeMs >= oldFindings.Milliseconds() {
		notes = append(notes, fmt.Sprintf("The findings of groups are %s old.", formatAge(f.AgeMs)))
	}
	if slices.ContainsFunc(r.Attention, func(p problem) bool { return p.DismissCommand != "" }) {
		notes = append(notes, "To accept a group's changed offsets instead: kcoord groups dismiss GROUP")
	}
	attention := s.attentionLines(r, maxHeight-s.height(top)-s.height(notes))
	return cli.Advice(strings.Join(slices.Concat(top, attention, notes), "\n")) + "\n"
}

func (s screen) summaryLines(r *report) (lines []string) {
	for _, row := range r.summary() {
		line := fmt.Sprintf("%-9s %s", row.label, table.Plain(row.text))
		withCommand := fmt.Sprintf("%-51s  %s", line, row.command)
		isCrowded := !s.isWide && s.height([]string{withCommand}) > 1 && cli.Advice(row.command) != row.command // long flags must not push the problems off the screen
		switch {
		case row.command != "" && !isCrowded:
			lines = append(lines, withCommand)
		case s.isWide:
			lines = append(lines, line)
		default:
			lines = append(lines, s.fit(line)...)
		}
	}
	return lines
}

// fit fits a row to the width of the screen. If the row is too long, its part after the last comma moves to a second line. That
// part is an address, which should not be cut off.
func (s screen) fit(line string) []string {
	last := strings.LastIndex(line, ", ")
	if last < 0 || s.height([]string{line}) == 1 {
		return []string{table.Fit(line, s.width())}
	}
	return []string{table.Fit(line[:last+1], s.width()), table.Fit(fmt.Sprintf("%-9s%s", "", line[last+1:]), s.width())}
}

// gapLines returns the lines about the parts of the status that are unknown or not verified.
func (s screen) gapLines(r *report) (lines []string) {
	for _, g := range r.Unknown {
		lines = append(lines, s.wrap(fmt.Sprintf("Unknown (%s): %s.", strings.Join(g.Parts, ", "), g.Reason))...)
	}
	for _, text := range r.NotVerified {
		lines = append(lines, s.wrap(text)...)
	}
	if len(lines) > maxGapLines && !s.isWide {
		return append(lines[:maxGapLines-1], "  … "+wideCommand+" shows the rest.")
	}
	return lines
}

// attentionLines shows as many problems as fit into a number of lines.
func (s screen) attentionLines(r *report, room int) []string {
	switch {
	case r.Healthy:
		return []string{s.style.Paint(table.Green, "Nothing needs attention.")}
	case len(r.Attention) == 0:
		return []string{s.style.Paint(table.Yellow, "kcoord cannot tell whether something needs attention.")}
	}
	heading := []string{s.style.Paint(table.Red, "Needs attention:")}
	list := func(shown int, format func(problem) []string) []string {
		var lines []string
		for _, p := range r.Attention[:shown] {
			lines = append(lines, format(p)...)
		}
		return slices.Concat(heading, lines, leftOut(r, shown))
	}
	lines := list(len(r.Attention), s.wholeProblem)
	for shown := min(len(r.Attention), maxHeight); shown > 0 && !s.isWide && s.height(lines) > room; shown-- {
		lines = list(shown, s.shortenedProblem)
	}
	return lines
}

// wholeProblem returns the lines for the full text of a problem. It never wraps the problem's command, so that the user can copy
// it.
func (s screen) wholeProblem(p problem) []string {
	lines := s.wrap("- " + p.Text)
	if p.Command != "" {
		lines = append(lines, "    "+p.Command)
	}
	return lines
}

// shortenedProblem returns the lines for a problem, and cuts its text if that is long. It then shows a command that prints the
// whole text, in place of the problem's own command. The omitted text may list steps that the user must take before running the
// problem's command.
func (s screen) shortenedProblem(p problem) []string {
	if whole := s.wholeProblem(p); s.height(whole) <= shortProblem+1 {
		return whole
	}
	command := wideCommand
	if p.Group != nil && len(*p.Group) <= s.width() {
		command = shell.Command("kcoord groups describe %s", *p.Group)
	}
	lines := strings.Split(cli.WrapIndented("- "+p.Text, s.width()-2), "\n")
	if len(lines) > shortProblem {
		lines = lines[:shortProblem]
		lines[shortProblem-1] += " …"
	}
	return append(lines, "    "+command)
}

// leftOut tells the user where to find the problems that the screen does not show.
func leftOut(r *report, shown int) (lines []string) {
	if shown < len(r.Attention) {
		lines = append(lines, "There is more: "+wideCommand)
	}
	isShown := map[groupID]bool{}
	for _, p := range r.Attention[:shown] {
		if p.Group != nil {
			isShown[*p.Group] = true
		}
	}
	if f := r.Findings; f != nil && int(f.Groups) > len(isShown) {
		lines = append(lines, fmt.Sprintf("Findings in %s: kcoord groups list --only-with-findings", count(int(f.Groups), "group")))
	}
	return lines
}

func (s screen) wrap(text string) []string {
	if s.isWide {
		return []string{text}
	}
	return strings.Split(cli.WrapIndented(text, s.width()), "\n")
}

// height returns how many rows the lines take in the terminal, which wraps long lines.
func (s screen) height(lines []string) (n int) {
	for _, line := range lines {
		n += 1 + max(utf8.RuneCountInString(cli.Advice(line))-1, 0)/s.width()
	}
	return n
}
