package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// coordinatingBroker coordinates the groups that begin with "here", once it has started. It allows to delete them.
type coordinatingBroker struct {
	countingBroker
	startsIn int // DescribeGroups requests
}

func (b *coordinatingBroker) Ask(req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.countingBroker.Ask(req)
	switch out := resp.(type) {
	case *kmsg.FindCoordinatorResponse:
		if b.startsIn >= 0 {
			out.ErrorCode = kerr.CoordinatorNotAvailable.Code
		}
	case *kmsg.DescribeGroupsResponse:
		b.startsIn--
		for _, id := range req.(*kmsg.DescribeGroupsRequest).Groups {
			g := kmsg.DescribeGroupsResponseGroup{Group: id, AuthorizedOperations: 1 << kmsg.ACLOperationDelete}
			if b.startsIn >= 0 || !strings.HasPrefix(id, "here") {
				g.ErrorCode = kerr.NotCoordinator.Code
			}
			out.Groups = append(out.Groups, g)
		}
	}
	return resp, err
}

func TestGroupOperations(t *testing.T) {
	for _, tc := range []struct {
		groups                 string
		startsIn, found, waits int
	}{
		{"here elsewhere", 0, 1, 0}, {"elsewhere", 0, 0, 0}, {"here elsewhere", 2, 1, 2}, {"here", 100, 0, 5},
	} {
		waits := 0
		found, err := GroupOperations(&coordinatingBroker{startsIn: tc.startsIn}, strings.Fields(tc.groups), func() bool { waits++; return waits < 5 })
		if err != nil || len(found) != tc.found || waits != tc.waits {
			t.Errorf("%+v: %v, %v after %d waits", tc, found, err, waits)
		}
	}
}

func TestManyGroupsShareOneTestRequest(t *testing.T) {
	names := []string{"elsewhere", "nowhere"}
	for i := range 200 {
		names = append(names, fmt.Sprint("here", i))
	}
	var b coordinatingBroker
	denied, err := new(Cache).Denied(&b, Freshness{}, GroupDelete, names)
	if err != nil || len(denied) != 1 || !denied["nowhere"] || b.requests != 3 {
		t.Errorf("denied %v, %v after %d requests", denied, err, b.requests)
	}
}
