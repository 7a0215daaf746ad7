package topicids

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/shard"
)

func TestAskingTheShardAllocatesNothing(t *testing.T) {
	closed := shard.New(shard.Options[group.Request, state.Record, group.Response, group.Effect]{
		Now: time.Now, Timer: func(time.Time) {},
	})
	closed.Close()
	c := &Checker{o: Options{Shards: shards.Groups{closed}}}
	var commit group.Request = group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{Version: firstCommitByID - 1}}
	allocations := testing.AllocsPerRun(100, func() {
		if _, err := c.topicsInDoubt(commit); !errors.Is(err, shard.ErrFailed) {
			t.Fatalf("got %v, want the error of a closed shard", err)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations for each commit, want none", allocations)
	}
}
