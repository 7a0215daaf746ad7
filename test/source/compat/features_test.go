package compat

import (
	"archive/zip"
	"os"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestOlderDataShowsClusterFeatures starts data with which release 0.8.0 showed the features of kcoord's own records.
func TestOlderDataShowsClusterFeatures(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"alone", "quorum"} {
		archive, err := zip.OpenReader("testdata/releases/e65fcdbe/" + kind + ".zip")
		rig.Check(t, err)
		dir := t.TempDir()
		rig.Check(t, os.CopyFS(dir, archive))
		rig.Check(t, archive.Close())
		old := newRecording(t, dir, kind == "quorum")
		old.Node().Settings["features.scope"] = "auto"
		old.Kcoord.Start()
		const level43 = 30 // the version of the records
		levels, err := old.Node().Features()
		rig.Check(t, err)
		if levels["metadata.version"] == level43 {
			t.Errorf("%s: kcoord shows its own features: %v", kind, levels)
		}
		rig.Expect(t, old.Node().Log(), "ignoring features.scope")
		old.Node().Stop()

		old.Node().Settings["features.scope"] = "kcoord"
		refusal, err := rig.Run(t, old.Node().WithSettings("check")...)
		if err == nil {
			t.Errorf("%s: the check accepts features.scope=kcoord", kind)
		}
		rig.Expect(t, refusal, "kafka-features now always changes the cluster: .*kcoord upgrade.*kcoord downgrade")
	}
}
