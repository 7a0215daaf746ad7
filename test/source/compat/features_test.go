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
	expect := func(s *recording, isOwn bool) {
		t.Helper()
		s.Kcoord.Start()
		levels, err := s.Node().Features()
		rig.Check(t, err)
		checked, _ := rig.Run(t, s.Node().WithSettings("check")...) // it fails, because the ports are in use
		isShown, isLogged := levels["metadata.version"] == level43, strings.Contains(s.Node().Log(), warning)
		if isChecked := strings.Contains(strings.Join(strings.Fields(checked), " "), warning); isShown != isOwn || isLogged != isOwn || isChecked != isOwn {
			t.Errorf("want own features: %t, got the levels %v, the log\n%s\nand the check\n%s", isOwn, levels, s.Node().Log(), checked)
		}
		s.Node().Stop()
	}
	for _, kind := range []string{"alone", "quorum"} {
		archive, err := zip.OpenReader("testdata/releases/e65fcdbe/" + kind + ".zip")
		rig.Check(t, err)
		dir := t.TempDir()
		rig.Check(t, os.CopyFS(dir, archive))
		rig.Check(t, archive.Close())
		old := newRecording(t, dir, kind == "quorum")
		expect(old, true)
		old.Kcoord.Start()
		old.Kcoord.Admin("upgrade", "--to", "4.4", "--yes") // this build writes the finalized version
		old.Kcoord.Admin("downgrade", "--to", "4.3", "--yes")
		old.Node().Stop()
		expect(old, true)
		old.Node().Settings["features.scope"] = "cluster"
		expect(old, false)

		fresh := newRecording(t, t.TempDir(), kind == "quorum")
		if fresh.isQuorum {
			fresh.Node().Format("--standalone")
		}
		fresh.Kcoord.Start()
		fresh.Kcoord.Admin("downgrade", "--to", "4.3", "--yes")
		fresh.Node().Stop()
		expect(fresh, false)
		fresh.Node().Settings["features.scope"] = "kcoord"
		expect(fresh, true)
	}
}
