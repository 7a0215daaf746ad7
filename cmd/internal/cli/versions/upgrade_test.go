package versions

import (
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

func TestUndoOfAnUpgrade(t *testing.T) {
	features := []*adminpb.FeatureChange{{Feature: "transaction.version", To: 2}}
	for from, want := range map[string]string{
		"3.9-IV0": "To undo the upgrade, run kcoord downgrade --to 3.9-IV0\n  That is not backward compatible, so read its plan, and then add --force.",
		"4.3-IV0": "To undo the upgrade, run kcoord downgrade --to 4.3-IV0\n  That leaves transaction.version at 2.",
		"4.4-IV2": "This upgrade only raises features, so kcoord downgrade cannot undo it.",
	} {
		if got := undoOf(&adminpb.UpgradeResponse{From: from, To: "4.4-IV2", Features: features}); got != want {
			t.Errorf("from %s: got %q, want %q", from, got, want)
		}
	}
}
