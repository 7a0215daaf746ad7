package cli

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// RefusedGroups returns the groups whose transactional commits kcoord has refused because they name no member. Other lists omit
// such a group if it has no offsets yet.
func RefusedGroups(ctx context.Context, api API) (ids []string, _ error) {
	resp, err := Call(ctx, api.ListMemberChecks, &adminpb.ListMemberChecksRequest{OnlyWithRefusals: true})
	if status.Code(err) == codes.FailedPrecondition { // kcoord watch checks no commits
		return nil, nil
	}
	for _, c := range resp.GetChecks() {
		ids = append(ids, c.GetGroup())
	}
	return ids, err
}
