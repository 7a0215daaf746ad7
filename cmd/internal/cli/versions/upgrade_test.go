package versions

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// A downgrade to the same version changes nothing, so it cannot undo an upgrade that only raises features.
func TestUndoOfAnUpgrade(t *testing.T) {
	features := []*adminpb.FeatureChange{{Feature: "group.version", To: 1}, {Feature: "transaction.version", From: 1, To: 2}}
	for from, want := range map[string]string{
		"4.3-IV0": "kcoord downgrade --to 4.3-IV0",
		"4.4-IV2": "kafka-features --bootstrap-server KCOORD downgrade --feature group.version=0 --feature transaction.version=1\n",
	} {
		if got := undoOf(&adminpb.UpgradeResponse{From: from, To: "4.4-IV2", Features: features}); !strings.Contains(got, want) {
			t.Errorf("from %s: %q lacks %q", from, got, want)
		}
	}
}
