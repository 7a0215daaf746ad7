package status

import (
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

const unknown = "unknown"

// row is a line at the top of the screen. Its command shows the details, and may be empty.
type row struct{ label, text, command string }

func (r *report) summary() []row {
	rows := []row{
		r.setupRow(), r.brokersRow(), r.quorumRow(), r.versionsRow(),
		{"Groups", r.formatOwners(r.Groups), "kcoord groups list"},
		{"Txn ids", r.formatOwners(r.TxnIDs), "kcoord txns list"},
		r.refusalsRow(),
	}
	if r.Setup.Page != "" {
		rows = append(rows, row{"Page", r.Setup.Page, ""})
	}
	return rows
}

func (r *report) isWatch() bool { return r.Setup.Kind == "watch" }
func (r *report) isDev() bool   { return r.Setup.Kind == "dev" }

func (r *report) setupRow() row {
	parts := []string{"kcoord " + r.Versions.Kcoord, r.Setup.Kind}
	if id := r.Setup.NodeID; id != nil {
		parts = append(parts, fmt.Sprintf("node %d", *id))
	}
	if !r.isWatch() {
		parts = append(parts, "clients connect to "+r.Setup.Advertised)
	}
	return row{"Set-up", strings.Join(parts, ", "), ""}
}

func (r *report) brokersRow() row {
	if r.isDev() {
		return row{"Brokers", "embedded", ""}
	}
	text := unknown
	if b := r.Brokers; b != nil {
		text = fmt.Sprintf("%d in the cluster", len(b.Listed))
		if len(b.Missing) > 0 {
			text += fmt.Sprintf(", %d more down", len(b.Missing))
		}
		if b.needNone > 0 {
			text += fmt.Sprintf(", no sidecar needed on %d", b.needNone)
		}
	}
	return row{"Brokers", text + ", upstream " + r.Setup.Upstream, ""}
}

func (r *report) quorumRow() row {
	var text string
	switch q := r.Quorum; {
	case q == nil:
		text = unknown
	case q.IsAlone:
		return row{"Quorum", "none: this kcoord runs alone", ""}
	case q.LeaderID == nil:
		text = "no leader, " + count(q.Voters, "voter")
	default:
		text = fmt.Sprintf("node %d leads, %s, %s", *q.LeaderID, count(q.Voters, "voter"), count(q.Observers, "observer"))
	}
	return row{"Quorum", text, "kcoord quorum describe"}
}

func (r *report) versionsRow() row {
	records, cluster := "kcoord's records "+formatVersion(r.Versions.Records), "cluster "+formatVersion(r.Versions.Cluster)
	switch {
	case r.isWatch():
		return row{"Versions", cluster, ""}
	case r.Versions.IsDowngrading:
		return row{"Versions", "downgrade to " + formatVersion(r.Versions.Records) + " in progress", "kcoord downgrade status"}
	case r.isDev():
		return row{"Versions", records, "kcoord downgrade status"}
	}
	return row{"Versions", records + ", " + cluster, "kcoord downgrade status"}
}

func (r *report) refusalsRow() row {
	var text string
	switch n := r.Refusals.Groups; {
	case r.isWatch():
		return row{"Refusals", "none: a watch sees no requests", ""}
	case n == nil:
		return row{"Refusals", unknown, ""}
	case *n == 0:
		text = "no group with refused commits"
	default:
		text = count(int(*n), "group") + " with refused commits"
	}
	return row{"Refusals", text, "kcoord groups member-check"}
}

func (r *report) formatOwners(o owners) string {
	own, atBroker := formatNumber(o.Kcoord)+" at kcoord", formatNumber(o.Broker)+" at the broker"
	switch {
	case o.Kcoord == nil:
		return unknown
	case r.isWatch():
		return atBroker
	case r.isDev():
		return own
	case o.NewAtBroker != nil && *o.NewAtBroker:
		return own + ", " + atBroker + ", which gets new ones"
	}
	return own + ", " + atBroker
}

func formatVersion(v *string) string {
	if v == nil {
		return unknown
	}
	return *v
}

func formatNumber(n *int32) string {
	if n == nil {
		return unknown
	}
	return table.Digits(int64(*n))
}

func formatAge(millis int64) string { return cli.FormatLagTime(new(float64(millis) / 1000)) }

func count(n int, noun string) string { return table.Count(int64(n), noun) }
