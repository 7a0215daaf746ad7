package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// findDeletion returns the history event that records the deletion or expiry of a missing group. It returns nil if the history
// has no such event, or cannot be read.
func findDeletion(ctx context.Context, api cli.API, g *adminpb.DescribedGroup) *adminpb.GroupEvent {
	if g.GetErrorCode() != int32(kerr.GroupIDNotFound.Code) || g.GetAtBroker() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cli.CallTimeout)
	defer cancel()
	// Also look for the event "given-back", which records a move of the group to the broker. If that move is the latest of these
	// events, the group was last at the broker. An earlier deletion in kcoord then does not explain why the group is missing now.
	resp, _ := api.ListGroupEvents(ctx, &adminpb.ListGroupEventsRequest{
		Group: g.GetGroup(), Kinds: []string{"group-deleted", "group-expired", "given-back"}, Limit: 1,
	})
	if events := resp.GetEvents(); len(events) > 0 && events[0].GetKind() != "given-back" {
		return events[0]
	}
	return nil
}

func deletedError(id string, e *adminpb.GroupEvent) error {
	fate := "was deleted"
	if e.GetKind() == "group-expired" {
		fate = "has expired"
	}
	return usererror.Errorf("there is no group %q, because it %s: to bring back its offsets, run `%s`", id, fate, shell.Command("kcoord groups restore %s", id))
}
