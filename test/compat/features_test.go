package compat

import (
	"archive/zip"
	"os"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestOlderDataKeepsOwnFeatures checks the default of features.scope. In front of this broker, only kcoord's own
// features include the level that kcoord's records have.
func TestOlderDataKeepsOwnFeatures(t *testing.T) {
	t.Parallel()
	const level43, warning = 30, "and not the cluster"
	expect := func(s *site, isOwn bool) {
		t.Helper()
		s.Start()
		levels, err := s.node.Features()
		rig.Check(t, err)
		checked, _ := rig.Run(t, s.node.WithSettings("check")...) // it fails, because the ports are in use
		isShown, isLogged := levels["metadata.version"] == level43, strings.Contains(s.node.Log(), warning)
		if isChecked := strings.Contains(strings.Join(strings.Fields(checked), " "), warning); isShown != isOwn || isLogged != isOwn || isChecked != isOwn {
			t.Errorf("want own features: %t, got the levels %v, the log\n%s\nand the check\n%s", isOwn, levels, s.node.Log(), checked)
		}
		s.node.Stop()
	}
	for _, kind := range []string{"alone", "quorum"} {
		archive, err := zip.OpenReader("testdata/releases/e65fcdbe/" + kind + ".zip")
		rig.Check(t, err)
		dir := t.TempDir()
		rig.Check(t, os.CopyFS(dir, archive))
		rig.Check(t, archive.Close())
		old := newSite(t, dir, kind == "quorum")
		expect(old, true)
		old.Start()
		old.Admin("upgrade", "--to", "4.4", "--yes") // this build writes the finalized version
		old.Admin("downgrade", "--to", "4.3", "--yes")
		old.node.Stop()
		expect(old, true)
		old.node.Settings["features.scope"] = "cluster"
		expect(old, false)

		fresh := newSite(t, t.TempDir(), kind == "quorum")
		if fresh.isQuorum {
			fresh.node.Format("--standalone")
		}
		fresh.Start()
		fresh.Admin("downgrade", "--to", "4.3", "--yes")
		fresh.node.Stop()
		expect(fresh, false)
		fresh.node.Settings["features.scope"] = "kcoord"
		expect(fresh, true)
	}
}
