package cli

import (
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/text/table"
)

// FormatSuccessor names the member that has got the partitions of a refused commit.
func FormatSuccessor(a *adminpb.Actor) string {
	text := "followed by: member " + a.GetMemberId()
	if a.GetClientId() != "" {
		text += ", client " + a.GetClientId()
	}
	if a.GetClientHost() != "" {
		text += " at " + a.GetClientHost()
	}
	return table.Plain(text)
}
