package metadataversion

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/hashicorp/go-multierror"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/txnlog"
)

// Maximum widths of names and keys in texts. Clients choose names of up to 32 KB, but Kafka's topics have at most 249
// characters, and the names of groups are rarely longer.
const (
	nameWidth = 249
	keyWidth  = 160
)

// printName and printKey escape and shorten texts that clients chose. Such texts may contain line breaks and terminal
// sequences.
func printName(s string) string { return table.Fit(table.Plain(s), nameWidth) }
func printKey(s string) string  { return table.Fit(table.Plain(s), keyWidth) }

// Plan describes what a downgrade would do to the stored records.
type Plan struct {
	From, To Target
	// Between lists the versions that the downgrade crosses and that are not backward compatible. The range includes the version
	// of From, but not that of To.
	Between []Version
	// Via is the earliest release of Kafka after To.Release that has KIP-915, and so skips unknown record types and tagged
	// fields. Via is zero if To.Release itself has KIP-915, or if the plan does not lower the metadata version.
	Via Release

	Records, Rewritten, Deleted int64
	Losses                      []Loss // sorted by log, type and field
	Ignored                     []Loss // fields that stay in the records although the target ignores them
	FatalClients                int64
	Fatal                       []Fatal // the first maxFatal of the clients that FatalClients counts

	DeletedConsumerGroups int64    // groups of KIP-848 that lose everything except their offsets
	ConsumerGroups        []string // sorted ids of the deleted consumer groups, up to maxGroupIDs bytes in total
}

// Loss describes one kind of data, such as a field, that the records of one type lose in a downgrade.
type Loss struct {
	Log          Log
	Type         int16 // the key's type; -1 if it cannot be read
	What         Fields
	Records      int64
	Entities     int  // groups or transactional ids; 0 if the keys do not name any
	MoreEntities bool // there are more groups or ids than Entities says, because not all names were stored
	Top          []EntityCount
	Examples     []Example

	byEntity map[string]int64
	names    int // total length of the names in byEntity
}

// EntityCount is a group or transactional id with its number of affected records.
type EntityCount struct {
	Entity  string
	Records int64
}

// Example is a record that a loss affects.
type Example struct {
	Entity  string
	Shard   int32
	Key     string // Kafka's JSON, or hex
	Version int16  // version of the stored value
	Problem string // why the record cannot be decoded or converted
}

// Fatal is a client that cannot continue after the downgrade: a group member or a producer.
type Fatal struct {
	Entity        string // group or transactional id
	Member        string // empty for producers
	ProducerID    int64
	InTransaction bool
}

// TypeName returns Kafka's name of the record's value.
func (l Loss) TypeName() string {
	name := groupmeta.Type(l.Type).ValueName()
	if l.Log == TransactionsLog {
		name = txnlog.Type(l.Type).ValueName()
	}
	if name == "" {
		return fmt.Sprintf("record type %d", l.Type)
	}
	return name
}

// Reason is an error that describes a loss. A downgrade with any loss needs force.
type Reason struct {
	Loss
	To Target
}

// Error describes the loss in one line.
func (r *Reason) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s%s %s", r.TypeName(), table.Count(r.Records, "record"), r.entities(r.noun()), r.verb())
	if len(r.Examples) > 0 {
		e := r.Examples[0]
		fmt.Fprintf(&b, ", for example %s", printKey(e.Key))
		if e.Problem != "" {
			fmt.Fprintf(&b, " (%s)", printKey(e.Problem))
		}
	}
	return b.String()
}

// Unwrap makes errors.Is(err, ErrLossy) true.
func (r *Reason) Unwrap() error { return ErrLossy }

func (r *Reason) verb() string {
	switch r.What {
	case WholeRecord:
		if r.Log == GroupLog && familyOf(groupmeta.Type(r.Type)) == ConsumerGroups && r.To.Version >= GroupVersion.Since(1) {
			return fmt.Sprintf("would be deleted at %s 0", GroupVersion)
		}
		return fmt.Sprintf("cannot be read by %s and would be deleted", r.To)
	case Damaged:
		return "cannot be read by any version and would be deleted"
	}
	return fmt.Sprintf("would lose %s at %s", r.What.name(), r.To)
}

func (l Loss) noun() string {
	if l.Log == TransactionsLog {
		return "transactional id"
	}
	return "group"
}

func (l Loss) entities(of string) string {
	switch n := table.Count(int64(l.Entities), of); {
	case l.Entities == 0:
		return ""
	case l.MoreEntities:
		return " of at least " + n
	default:
		return " of " + n
	}
}

// Lossy reports whether the downgrade would lose anything.
func (p *Plan) Lossy() bool { return len(p.Losses) > 0 }

// Reasons returns the losses as errors.
func (p *Plan) Reasons() []*Reason {
	reasons := make([]*Reason, len(p.Losses))
	for i, l := range p.Losses {
		reasons[i] = &Reason{l, p.To}
	}
	return reasons
}

// Err returns nil if nothing is lost, else a *multierror.Error with one *[Reason] for each loss.
func (p *Plan) Err() error {
	var all *multierror.Error
	for _, r := range p.Reasons() {
		all = multierror.Append(all, r)
	}
	return all.ErrorOrNil()
}

// NameConsumerGroups returns a sentence with the first ids of the consumer groups that would be deleted, or "" if there
// are none.
func (p *Plan) NameConsumerGroups(limit int) string {
	if p.DeletedConsumerGroups == 0 {
		return ""
	}
	names := table.List(p.ConsumerGroups, int(p.DeletedConsumerGroups), limit, printName)
	return fmt.Sprintf("%s would be deleted (%s), but all committed offsets stay", table.Count(p.DeletedConsumerGroups, "consumer group"), names)
}

// Steps says what the operator must do before the brokers are downgraded to a release without KIP-915, which cannot skip unknown
// record types and tagged fields. It returns nil if the target release has KIP-915, or if the plan does not lower the metadata
// version.
func (p *Plan) Steps() []string {
	if p.Via == (Release{}) {
		return nil
	}
	return []string{"run kcoord downgrade --source BROKER --to " + target(p.To)}
}

// target formats t as an argument for kcoord downgrade --to.
func target(t Target) string {
	if t.Release.Patch >= 0 {
		return t.Release.String()
	}
	return t.Version.String()
}

// WriteTo writes the report as text.
func (p *Plan) WriteTo(w io.Writer) (int64, error) {
	out := &countingWriter{w: bufio.NewWriter(w)}
	p.writeAffected(out, len(p.ConsumerGroups), len(p.Fatal))
	for _, r := range p.Reasons() {
		fmt.Fprintf(out, "  %v\n", r)
		for _, t := range r.Top {
			fmt.Fprintf(out, "    %8d  %s\n", t.Records, printName(t.Entity))
		}
		switch more := r.Entities - len(r.Top); {
		case r.MoreEntities:
			fmt.Fprintf(out, "              and at least %d more\n", more)
		case more > 0:
			fmt.Fprintf(out, "              and %d more\n", more)
		}
	}
	for _, l := range p.Ignored {
		fmt.Fprintf(out, "Kept, but %s ignores it and drops it with its next write: %s of %s\n", p.To, l.What.name(), table.Count(l.Records, l.TypeName()))
	}
	p.writeFeatures(out)
	if len(p.Between) > 0 {
		fmt.Fprintln(out, "Versions in between that are not backward compatible:")
		for _, v := range p.Between {
			fmt.Fprintf(out, "  %s: %s\n", v, strings.Join(v.WhyNotCompatible(), "; "))
		}
	}
	p.writeSteps(out)
	if out.err == nil {
		out.err = out.w.Flush()
	}
	return out.n, out.err
}

// writeAffected begins a report with the incompatible versions, the deleted groups and the failing clients. It ends with
// the heading of the losses.
func (p *Plan) writeAffected(out io.Writer, maxGroups, maxClients int) {
	fmt.Fprintf(out, "From %s to %s: %s, %d to rewrite, %d to delete.\n", p.From, p.To, table.Count(p.Records, "record"), p.Rewritten, p.Deleted)
	if len(p.Between) > 0 {
		fmt.Fprintf(out, "It crosses %s.\n", Crossed(p.Between))
	}
	if groups := p.NameConsumerGroups(maxGroups); groups != "" {
		fmt.Fprintln(out, groups)
	}
	p.writeClients(out, p.Fatal[:min(len(p.Fatal), maxClients)])
	if p.Lossy() {
		fmt.Fprintln(out, "Would be lost:")
	} else {
		fmt.Fprintln(out, "Nothing would be lost.")
	}
}

func (p *Plan) writeFeatures(out io.Writer) {
	if p.From.Levels != p.To.Levels {
		fmt.Fprintln(out, "Features:")
	}
	for f := range features {
		if from, to := p.From.Levels[f], p.To.Levels[f]; from != to {
			fmt.Fprintf(out, "  %s goes from %d to %d\n", f, from, to)
		}
	}
}

func (p *Plan) writeClients(out io.Writer, listed []Fatal) {
	if p.FatalClients == 0 {
		return
	}
	fmt.Fprintf(out, "Clients that cannot continue with Kafka %s (%d):\n", p.To.Release, p.FatalClients)
	for _, f := range listed {
		switch {
		case f.Member != "":
			fmt.Fprintf(out, "  member %s of group %s\n", printName(f.Member), printName(f.Entity))
		case f.InTransaction:
			fmt.Fprintf(out, "  producer %d of transactional id %s, in a transaction\n", f.ProducerID, printName(f.Entity))
		default:
			fmt.Fprintf(out, "  producer %d of transactional id %s\n", f.ProducerID, printName(f.Entity))
		}
	}
	if more := p.FatalClients - int64(len(listed)); more > 0 {
		fmt.Fprintf(out, "  and %d more\n", more)
	}
}

// writeSteps writes the steps for a release that does not tolerate newer records.
func (p *Plan) writeSteps(out io.Writer) {
	steps := p.Steps()
	if len(steps) > 0 {
		fmt.Fprintf(out, "Kafka %s does not tolerate newer records. Check the brokers before a rollback:\n", p.To.Release)
	}
	for i, s := range steps {
		fmt.Fprintf(out, "  step %d: %s.\n", i+1, s)
	}
}

// countingWriter counts the bytes for WriteTo's result.
type countingWriter struct {
	w   *bufio.Writer
	n   int64
	err error
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	if c.err == nil {
		c.err = err
	}
	return n, err
}
