package pebblelog

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestCrashWhileManifestChanges loses power after pebble has created the marker of a new manifest, which it does at
// each start.
func TestCrashWhileManifestChanges(t *testing.T) {
	disk, rng := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 1))
	var crashes []*vfs.MemFS
	fs := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRemove && strings.Contains(op.Path, "marker.manifest") {
			for range 40 {
				crashes = append(crashes, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng}))
			}
		}
		return nil
	}))
	restart := func(fs vfs.FS) {
		if err := mustOpen(t, "data", smallOptions(fs)).Close(); err != nil {
			t.Fatal(err)
		}
	}
	restart(disk)
	restart(fs)
	if len(crashes) == 0 {
		t.Fatal("the manifest has not changed")
	}
	for _, after := range crashes {
		restart(after)
	}
}
