package versions

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// A downgrade to the same version changes nothing, so it cannot undo an upgrade that only raises features.
func TestUndoOfAnUpgrade(t *testing.T) {
	for from, want := range map[string]string{"4.3-IV0": "kcoord downgrade --to 4.3-IV0", "4.4-IV2": "kafka-features downgrade"} {
		if got := undoOf(&adminpb.UpgradeResponse{From: from, To: "4.4-IV2"}); !strings.Contains(got, want) {
			t.Errorf("from %s: %q lacks %q", from, got, want)
		}
	}
}
