package room

import (
	"testing"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/history"
)

func TestNoReasonOpensTheReserve(t *testing.T) {
	for by, want := range map[history.Actor]diskspace.Level{{}: diskspace.Blocked, {User: "alice"}: diskspace.Full} {
		if got := refusedFrom(group.SetOffsets{By: by, Detail: history.NewerAtBroker.Phrase()}, nil); got != want {
			t.Errorf("by %q: refused from the level %v, want %v", by.User, got, want)
		}
	}
}
