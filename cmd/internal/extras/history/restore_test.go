package history

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/model/history"
)

func TestUndoAfterARestoreNamesNoReset(t *testing.T) {
	got := formatReversed(&adminpb.GroupEvent{Kind: "reset", Detail: history.NewerAtBroker.Phrase()})
	if want := ": kcoord continued from the broker's newer offsets after a restore."; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want the end %q", got, want)
	}
}
