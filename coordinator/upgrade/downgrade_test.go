package upgrade_test

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/test/helpers/slow"
	"github.com/kcoord/kcoord/test/helpers/testseed"
)

// TestDowngradeMatrix forces downgrades with pebble: from the latest version to each target, and from each target's
// version to a random lower one. The restored checkpoint must have the same bytes as the log before the downgrade.
// TestEveryPair covers the other pairs in memory. Without SLOW_TESTS, the test takes four random pairs.
func TestDowngradeMatrix(t *testing.T) {
	recs := fixtures(t, slow.Pick(29, 7))
	targets := allTargets(t)
	rng := rand.New(rand.NewPCG(testseed.Of(t), 0))
	var pairs [][2]metadataversion.Target
	for i, from := range targets {
		if from.Version != metadataversion.Latest {
			pairs = append(pairs, [2]metadataversion.Target{metadataversion.TargetOf(metadataversion.Latest), from})
		}
		if to := targets[rng.IntN(i+1)]; to.Version < from.Version {
			pairs = append(pairs, [2]metadataversion.Target{metadataversion.TargetOf(from.Version), to})
		}
	}
	for _, p := range sample(rng, pairs, 4) {
		downgradeAndRestore(t, p[0], p[1], recs)
	}
}

func downgradeAndRestore(t *testing.T, from, to metadataversion.Target, recs []storedRecord) {
	t.Helper()
	fs := vfs.NewMem()
	b := openPebble(t, fs)
	n := openNode(t, b, b.Checkpoint)
	if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: from, Force: true}); err != nil {
		t.Fatalf("from %s: %v", from, err)
	}
	n.Versions.AwaitRewrite()
	n.Close()
	appendInTurn(t, b, recs)
	if err := b.Close(); err != nil { // Close folds the log, which removes obsolete records
		t.Fatal(err)
	}
	b = openPebble(t, fs)
	before, logBefore := latestRecords(t, b), logLines(t, b)
	n = openNode(t, b, b.Checkpoint)
	_, err := n.Versions.Change(t.Context(), upgrade.Change{To: to})
	var lossy *upgrade.LossyError
	switch {
	case !errors.As(err, &lossy):
		t.Fatalf("to %s, unforced: %v", to, err)
	case n.Versions.Finalized().Version != from.Version:
		t.Fatalf("to %s: refused, and now at %s", to, n.Versions.Finalized().Version)
	}
	done, err := n.Versions.Change(t.Context(), upgrade.Change{To: to, Force: true})
	if err != nil || done.CheckpointBytes == 0 {
		t.Fatalf("to %s, forced: %+v, %v", to, done, err)
	}
	n.Versions.AwaitRewrite()
	status := n.Versions.RewriteStatus()
	if status.Running || status.Problem != "" || len(status.Done) != status.Shards || n.Versions.Finalized().Version != to.Version {
		t.Fatalf("to %s: %+v, finalized %s", to, status, n.Versions.Finalized().Version)
	}
	n.Close()
	checkRewritten(t, b, to, before)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if err := pebblelog.Restore(fs, done.Checkpoint, "data"); err != nil {
		t.Fatal(err)
	}
	b = openPebble(t, fs)
	checkSameLog(t, logLines(t, b), logBefore)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if t.Failed() {
		t.Fatalf("from %s to %s", from, to)
	}
}

// allTargets returns versions as targets. Without SLOW_TESTS, it leaves out versions that read and write the same
// records as the previous version. A version appears twice if some of its patch releases ignore newer records.
func allTargets(t testing.TB) []metadataversion.Target {
	t.Helper()
	var all []metadataversion.Target
	for v := range metadataversion.All() {
		to := metadataversion.TargetOf(v)
		if slow.Enabled() || !sameAsPrevious(v) {
			all = append(all, to)
		}
		if r := to.Release.Tolerant(); r.String() != to.Release.String() && r.String()[:3] == v.Release() {
			to.Release = r
			all = append(all, to)
		}
	}
	return all
}

// TestDowngradeSurvivesCrashes crashes at each step of a forced downgrade. After the restart, the data is unchanged, or
// the rewrite continues to the same result.
// A crash may leave half a line in the report. The report must still list each loss once.
func TestDowngradeSurvivesCrashes(t *testing.T) {
	recs := fixtures(t, slow.Pick(29, 5))
	for _, name := range slow.Pick([]string{"3.3.2"}, []string{"3.3.2", "3.3.3", "0.10.0", "4.0"}) {
		t.Run(name, func(t *testing.T) {
			to, err := metadataversion.ParseTarget(name)
			if err != nil {
				t.Fatal(err)
			}
			crashAtEachStep(t, to, recs)
		})
	}
}

func crashAtEachStep(t *testing.T, to metadataversion.Target, recs []storedRecord) {
	fs := vfs.NewCrashableMem()
	b := openPebble(t, fs)
	appendInTurn(t, b, recs)
	before := latestRecords(t, b)
	rng := rand.New(rand.NewPCG(1, 2))
	var mu sync.Mutex
	type crash struct {
		*vfs.MemFS
		report []byte
	}
	var clones []crash
	armed, path := false, ""
	c := steppedBackend{b, func() {
		mu.Lock()
		defer mu.Unlock()
		if armed {
			report, _ := os.ReadFile(path)
			clones = append(clones, crash{fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng}), report})
		}
	}}
	n := openNode(t, c, func(to string) (int64, error) {
		mu.Lock()
		path = filepath.Join(filepath.Dir(to), "report.jsonl")
		mu.Unlock()
		return b.Checkpoint(to)
	})
	mu.Lock()
	armed = true
	mu.Unlock()
	if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: to, Force: true}); err != nil {
		t.Fatal(err)
	}
	n.Versions.AwaitRewrite()
	status := n.Versions.RewriteStatus()
	mu.Lock()
	armed = false
	mu.Unlock()
	n.Close()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	began := 0
	for i, clone := range clones {
		b := openPebble(t, clone.MemFS)
		rewriting, err := upgrade.HasRewrite(b)
		if rewriting { // add an incomplete line, as a crash can
			err = os.WriteFile(path, append(clone.report, `{"log":"__consumer_of`...), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
		n := openNode(t, b, b.Checkpoint, inFolder(filepath.Dir(filepath.Dir(path))))
		if n.Versions.Finalized().Version != metadataversion.Latest {
			began++
			n.Versions.AwaitRewrite()
		}
		lowered := n.Versions.Finalized().Version == to.Version
		after := n.Versions.RewriteStatus()
		n.Close()
		if lowered {
			checkRewritten(t, b, to, before)
			checkLosses(t, readReport(t, path), after.Lost)
			checkLosses(t, after.Lost, status.Lost)
		} else if after := latestRecords(t, b); len(after) != len(before) {
			t.Errorf("crash %d: the version is unchanged, but only %d of %d records are left", i, len(after), len(before))
		}
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		if t.Failed() {
			t.Fatalf("crash %d of %d", i, len(clones))
		}
	}
	t.Logf("%d crashes, %d during the rewrite", len(clones), began)
	if began < testShards*2 {
		t.Errorf("%d crashes, but only %d during the rewrite", len(clones), began)
	}
}
