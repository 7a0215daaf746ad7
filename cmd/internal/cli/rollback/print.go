package rollback

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/downgrades/rollback"
	"github.com/kcoord/kcoord/internal/text/table"
	mv "github.com/kcoord/kcoord/metadataversion"
)

var entityNouns = map[string]string{mv.GroupLog.String(): "group", mv.TransactionsLog.String(): "transactional id"}

// printer writes a report for people.
type printer struct {
	strings.Builder
	width, maxNames int
}

func (p *printer) line(format string, args ...any) {
	p.WriteString(cli.WrapIndented(fmt.Sprintf(format, args...), p.width) + "\n")
}

// step prints a numbered step. It does not wrap a step that contains a command, so that the user can copy the command.
func (p *printer) step(number int, text string) {
	if strings.Contains(text, "--bootstrap-server") {
		fmt.Fprintf(p, "  %d. %s\n", number, text)
		return
	}
	p.line("  %d. %s", number, text)
}

// names returns the number of groups or transactional ids, followed by the first few of their names.
func (p *printer) names(log string, names []rollback.Text, count int) string {
	return table.Count(int64(count), entityNouns[log]) + ": " + rollback.ListNames(names, count, p.maxNames)
}

// format returns the report as text. If isWide is set, the text lists all names and the record types, and no line is wrapped.
func format(r *rollback.Report, release mv.Release, isWide bool) string {
	p := &printer{width: 80, maxNames: 10}
	if isWide {
		p.width, p.maxNames = math.MaxInt, math.MaxInt
	}
	p.WriteString(string(r.Summary) + "\n") // never wrapped, because scripts read the first line
	p.section("Affected:", len(r.Affected), func(i int) { p.line("  %s", r.Affected[i].Describe(p.maxNames)) })
	p.clients(r)
	p.section("Damaged places:", len(r.Damaged), func(i int) {
		p.line("  %s", table.Plain(fmt.Sprintf("%s: byte %d: %s", r.Damaged[i].File, r.Damaged[i].Position, r.Damaged[i].Problem)))
	})
	p.section("Not checked:", len(r.Unchecked), func(i int) { p.line("  %s. %s", r.Unchecked[i].Reason, r.Unchecked[i].Advice) })
	p.section("Before the rollback:", len(r.Steps), func(i int) { p.step(i+1, string(r.Steps[i])) })
	switch {
	case r.Verdict == rollback.Unknown:
		p.WriteString("\nThe records that were checked would lose nothing.\n")
	case r.Verdict == rollback.Safe && len(r.Steps) == 0:
		p.WriteString("\n")
		p.line("If you have just lowered a feature, first wait until every broker and controller has a new .checkpoint file in __cluster_metadata-0.")
	}
	if isWide {
		p.records(r, release)
	}
	return p.String()
}

// records writes the losses by record type.
func (p *printer) records(r *rollback.Report, release mv.Release) {
	p.WriteString("\n")
	p.line("Kafka %s would replay %s, of which %d are superseded.", release, table.Count(r.Records, "record"), r.Superseded)
	p.losses("Cannot be loaded:", slices.DeleteFunc(slices.Clone(r.Losses), func(l rollback.Loss) bool { return !l.StopsLoad() }))
	p.failures(r.FailedPartitions)
	p.losses("Would be lost:", slices.DeleteFunc(slices.Clone(r.Losses), func(l rollback.Loss) bool { return l.StopsLoad() }))
	p.section("Harmless:", len(r.Ignored), func(i int) { p.line("  %s", r.Ignored[i].Reason) })
}

func (p *printer) section(title string, items int, printItem func(i int)) {
	if items > 0 {
		p.WriteString("\n" + title + "\n")
	}
	for i := range items {
		printItem(i)
	}
}

func (p *printer) losses(title string, losses []rollback.Loss) {
	p.section(title, len(losses), func(i int) {
		l := losses[i]
		p.line("  %s", l.Reason)
		var names []rollback.Text
		for _, e := range l.Top {
			if e.Latest > 0 || l.StopsLoad() {
				names = append(names, e.Entity)
			}
		}
		if l.AtLeast {
			p.line("    in at least %s", p.names(l.Log, names, len(names)))
		} else if len(names) > 0 {
			p.line("    in %s", p.names(l.Log, names, len(names)))
		}
		if e := l.Examples[0]; e.Problem != "" && l.IsWhole() {
			p.line("    at offset %d of partition %d: %s", e.Offset, e.Partition, table.Plain(string(e.Problem)))
		}
	})
}

func (p *printer) failures(failed []rollback.FailedPartition) {
	p.section("Partitions that would fail:", len(failed), func(i int) {
		f := failed[i]
		effect := map[string]string{
			mv.PartialPartition.String(): "would lose everything from offset %d on",
			mv.EmptyPartition.String():   "would appear empty, because of offset %d",
			mv.FailedPartition.String():  "would be unavailable, because of offset %d",
		}[f.Outcome]
		p.line("  %s-%d "+effect, f.Log, f.Partition, f.Offset)
		if f.Entities > 0 {
			p.line("    this affects %s", p.names(f.Log, f.Names, f.Entities))
		}
	})
}

func (p *printer) clients(r *rollback.Report) {
	shown := r.Fatal[:min(len(r.Fatal), p.maxNames)]
	p.section("Clients that cannot continue:", len(shown), func(i int) {
		if f := shown[i]; f.Member != "" {
			p.line("  member %s of group %s", rollback.PrintName(f.Member), rollback.PrintName(f.Entity))
		} else {
			p.line("  producer %d of transactional id %s", f.ProducerID, rollback.PrintName(f.Entity))
		}
	})
	if more := r.FatalClients - int64(len(shown)); more > 0 {
		p.line("  and %d more", more)
	}
}
