package cli

import (
	"fmt"
	"regexp"
	"strconv"

	"github.com/kcoord/kcoord/internal/text/table"
)

const (
	mostSimilar = 10  // similar warnings are merged into one line if there are more than this many
	mostNamed   = 100 // the maximum number of groups that a merged line names
)

// details matches the parts in which similar warnings differ: quoted names, numbers and durations.
var details = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\d[\w.]*`)

// GroupWarnings collects the warnings of a command about many groups, so that a frequent one does not hide the others.
type GroupWarnings struct {
	kinds  []*similarWarnings // in the order of their first warnings
	byText map[string]*similarWarnings
}

type similarWarnings struct{ texts, groups []string }

// Add adds the warnings of a group.
func (w *GroupWarnings) Add(group string, texts ...string) {
	if w.byText == nil {
		w.byText = map[string]*similarWarnings{}
	}
	for _, text := range texts {
		common := details.ReplaceAllString(text, "")
		kind := w.byText[common]
		if kind == nil {
			kind = new(similarWarnings)
			w.byText[common], w.kinds = kind, append(w.kinds, kind)
		}
		kind.texts, kind.groups = append(kind.texts, text), append(kind.groups, strconv.Quote(group))
	}
}

func (w *GroupWarnings) lines() (lines []string) {
	for _, kind := range w.kinds {
		if len(kind.texts) <= mostSimilar {
			lines = append(lines, kind.texts...)
			continue
		}
		others := kind.groups[1:]
		lines = append(lines, fmt.Sprintf("%s. %d other groups have a similar warning: %s", kind.texts[0], len(others), table.FirstNames(others, mostNamed)))
	}
	return lines
}

// Print prints the warnings.
func (w *GroupWarnings) Print() { PrintWarnings(w.lines()) }
