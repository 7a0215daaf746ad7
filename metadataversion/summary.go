package metadataversion

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/internal/text/table"
)

// maxSummarized limits each list of names in a summary.
const maxSummarized = 10

// Summary returns a short form of the plan's report, which leaves out the record types. It names the affected groups,
// transactional ids and clients.
func (p *Plan) Summary() string {
	var out strings.Builder
	p.writeAffected(&out, maxSummarized, maxSummarized)
	p.writeLossSummary(&out)
	p.writeFeatures(&out)
	p.writeSteps(&out)
	return out.String()
}

// writeLossSummary writes a line for each log and each severity of loss.
func (p *Plan) writeLossSummary(out io.Writer) {
	for _, log := range []Log{GroupLog, TransactionsLog} {
		for _, class := range []Fields{Damaged, WholeRecord, allFields &^ (Damaged | WholeRecord)} {
			losses := slices.DeleteFunc(slices.Clone(p.Losses), func(l Loss) bool { return l.Log != log || l.What&class == 0 })
			if len(losses) > 0 {
				fmt.Fprintf(out, "  %s\n", summarize(losses))
			}
		}
	}
}

// summarize merges losses of one log, for example to "topicId, leaderEpoch of 2 groups: billing, shop".
func summarize(losses []Loss) string {
	var lost Fields
	var names []string
	entities, isComplete := 0, true
	for _, l := range losses {
		lost, entities, isComplete = lost|l.What, max(entities, l.Entities), isComplete && !l.MoreEntities && len(l.Top) == l.Entities
		for _, t := range l.Top {
			names = append(names, t.Entity)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	what := strings.Join(lost.Names(), ", ")
	switch lost {
	case Damaged:
		what = "unreadable records"
	case WholeRecord:
		what = "whole records"
	}
	if len(names) == 0 {
		return what
	}
	// Each loss lists only some of its groups or transactional ids, so their total number may be unknown.
	all := Loss{Entities: max(entities, len(names)), MoreEntities: !isComplete && (len(losses) > 1 || losses[0].MoreEntities)}
	return what + all.entities(losses[0].noun()) + ": " + table.List(names, all.Entities, maxSummarized, printName)
}
