package groups

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

// formatBlocking describes the open transactions that keep consumers from reading further. It returns "" if there are
// none.
func formatBlocking(g *adminpb.DescribedGroup) string {
	var text strings.Builder
	if reason := g.GetBlockingUnknown(); reason != "" {
		fmt.Fprintf(&text, "\nOpen transactions may block consumers, but could not be found: %s\n", table.Plain(reason))
	}
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&text, "  %-12s %s\n", name, table.Plain(value))
		}
	}
	for _, b := range g.GetBlocking() {
		text.WriteString("\nConsumers with isolation.level=read_committed wait for an open transaction:\n")
		switch {
		case b.GetAtBroker():
			line("transaction", b.GetTransactionalId()+", which the broker owns")
			if b.StartedMs != nil {
				line("open since", cli.FormatTime(b.GetStartedMs()))
			}
		case b.GetInDoubt():
			line("transaction", cli.Advice(fmt.Sprintf("of producer %d, in doubt (see kcoord txns in-doubt)", b.GetProducerId())))
		case b.GetTransactionalId() == "":
			line("transaction", cli.Advice(fmt.Sprintf("of producer %d, unknown to kcoord (see kcoord txns find-hanging)", b.GetProducerId())))
		default:
			line("transaction", b.GetTransactionalId())
			client := "no request since kcoord started"
			if b.GetClientHost() != "" {
				client = cmp.Or(b.GetClientId(), "without client.id") + " at " + b.GetClientHost()
			}
			line("client", client)
			line("open since", cli.FormatTime(b.GetStartedMs()))
		}
		line("partitions", formatPartitions(b.GetPartitions()))
	}
	return text.String()
}
