package admin

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

// ownsNoGroup is a coordinator whose groups all belong to the broker.
type ownsNoGroup struct{ failingCoordinator }

func (ownsNoGroup) Group(_ group.Request, reply func(group.Response, error)) {
	reply(nil, coordinator.ErrAtBroker)
}

func TestListOffsetsNamesTheFieldBroker(t *testing.T) {
	api := adminpb.NewOffsetsClient(dial(t, New(Options{Coordinator: ownsNoGroup{}, CurrentNode: always(openNode(t))})))
	_, err := api.ListOffsets(t.Context(), &adminpb.ListOffsetsRequest{Group: "g"})
	if status.Code(err) != codes.NotFound || !strings.Contains(err.Error(), `set "broker": true`) {
		t.Error(err)
	}
}
