package admin

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator/group"
)

// slowDisk replies to requests for groups after a second.
type slowDisk struct{ Coordinator }

func (slowDisk) Group(_ group.Request, reply func(group.Response, error)) {
	go func() {
		time.Sleep(time.Second) // fake time
		reply(group.GroupDeleted{DeleteGroupsResponseGroup: &kmsg.DeleteGroupsResponseGroup{Group: "g"}}, nil)
	}()
}

// A group is deleted even if the client disconnects first. So the log must contain the change.
func TestLogsChangeAfterDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		g := &groups{inspector: inspect.Of(openNode(t)), coordinator: slowDisk{}, log: zerolog.New(&log)}
		ctx, disconnect := context.WithCancel(t.Context())
		disconnect()
		if _, err := g.DeleteGroup(ctx, &adminpb.DeleteGroupRequest{Group: "g"}); err != nil {
			t.Error(err)
		}
		if !strings.Contains(log.String(), "deleted the group") {
			t.Errorf("the log contains %q", log.String())
		}
	})
}
