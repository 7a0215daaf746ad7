package cli

import (
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/text/table"
)

// FormatSuccessor formats the successor of a member whose commit was refused. That is the member that has taken over its
// partitions.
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
