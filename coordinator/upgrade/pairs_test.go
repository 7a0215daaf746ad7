package upgrade_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/test/helpers/slow"
	"github.com/kcoord/kcoord/test/helpers/testseed"
)

// TestEveryPair forces a downgrade from every version to every lower target. It also crashes at a random step and lets
// the next node finish. Both results must be readable for the target, and the checkpoint must have the original data.
// Without SLOW_TESTS, each version gets one random target.
func TestEveryPair(t *testing.T) {
	recs := oneFixtureOfEach(t)
	randomSeed := testseed.Of(t)
	pairs := 0
	for from := metadataversion.Latest; from >= metadataversion.Lowest; from-- {
		if !slow.Enabled() && sameAsPrevious(from) {
			continue
		}
		rng := rand.New(rand.NewPCG(randomSeed, uint64(from)))
		targets := sample(rng, targetsBelow(t, from), 1)
		pairs += len(targets)
		t.Run(from.String(), func(t *testing.T) {
			t.Parallel()
			start := memlog.New(coordinator.Index)
			defer start.Close()
			fillBackend(t, start, from, recs)
			for _, to := range targets {
				downgradeWithCrashes(t, start, to, func(steps int) []int { return []int{rng.IntN(steps)} })
			}
		})
	}
	t.Logf("%d pairs", pairs)
}

// sample returns up to n random elements, or all elements if SLOW_TESTS is set. It may reorder its argument.
func sample[T any](rng *rand.Rand, all []T, n int) []T {
	if slow.Enabled() {
		return all
	}
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(n, len(all))]
}

// targetsBelow returns the targets to which a version can be lowered.
func targetsBelow(t testing.TB, from metadataversion.Version) []metadataversion.Target {
	return slices.DeleteFunc(allTargets(t), func(to metadataversion.Target) bool {
		return to.Version > from || to.Version == from && to.Release.Patch < 0
	})
}

// sameAsPrevious reports whether a version and the previous one read and write the same records.
func sameAsPrevious(v metadataversion.Version) bool {
	before, has := v.Previous()
	return has && len(v.Changes()) == 0 && metadataversion.Defaults(before) == metadataversion.Defaults(v)
}

// TestEveryStep crashes at every step of downgrades from the latest version, or at every 30th without SLOW_TESTS. If
// several targets need the same rewrite, it tests only one of them.
func TestEveryStep(t *testing.T) {
	recs := oneFixtureOfEach(t)
	start := memlog.New(coordinator.Index)
	defer start.Close()
	fillBackend(t, start, metadataversion.Latest, recs)
	stride := slow.Pick(30, 1)
	first := 0
	pick := func(steps int) (picked []int) {
		first++ // each target crashes at different steps
		for i := first % stride; i < steps; i += stride {
			picked = append(picked, i)
		}
		return picked
	}
	seen := map[string]bool{}
	for _, to := range allTargets(t) {
		rw := metadataversion.NewRewriter(to)
		rewritten := sha256.New()
		for _, r := range recs {
			res := rw.Rewrite(nil, r.log, r.Key, r.Value)
			fmt.Fprintf(rewritten, "%d %x %v;", res.Action, res.Value, rw.ReadsTombstone(r.log, r.Key))
		}
		if sum := string(rewritten.Sum(nil)); !seen[sum] && to.Version < metadataversion.Latest {
			seen[sum] = true
			t.Logf("to %s: %d steps", to, downgradeWithCrashes(t, start, to, pick))
		}
	}
}

// downgradeWithCrashes forces a downgrade of a copy of start. At each step it saves the data that a crash would leave.
// Then it restarts from the steps that the function pick returns, and checks that the downgrade continues. It returns
// the number of steps.
func downgradeWithCrashes(t *testing.T, start *memlog.Backend, to metadataversion.Target, pick func(steps int) []int) int {
	t.Helper()
	b, before := start.Durable(), latestRecords(t, start)
	var kept *memlog.Backend
	var crashes []*memlog.Backend
	var mu sync.Mutex
	c := steppedBackend{b, func() {
		mu.Lock()
		defer mu.Unlock()
		crashes = append(crashes, b.Durable())
	}}
	n := openNode(t, c, func(string) (int64, error) { kept = b.Durable(); return 1, nil })
	from := n.Versions.Finalized()
	refuseThenForce(t, n, to)
	n.Close()
	checkRewritten(t, b, to, before)
	checkSameLog(t, logLines(t, kept), logLines(t, start))
	kept.Close()
	b.Close() // waits for the last step: a node stores the date when it closes

	picked := pick(len(crashes))
	for i, crashed := range crashes {
		if slices.Contains(picked, i) {
			n = openNode(t, crashed, nil)
			awaitRewrite(t, n)
			lowered := n.Versions.Finalized() != from
			n.Close()
			if lowered {
				checkRewritten(t, crashed, to, before)
			} else if got := latestRecords(t, crashed); len(got) != len(before) {
				t.Errorf("the version is unchanged, but only %d of %d records are left", len(got), len(before))
			}
		}
		crashed.Close()
		if t.Failed() {
			t.Fatalf("from %s to %s, crash at step %d of %d", from.Version, to, i, len(crashes))
		}
	}
	return len(crashes)
}

func refuseThenForce(t *testing.T, n *coordinator.Node, to metadataversion.Target) {
	t.Helper()
	from := n.Versions.Finalized()
	_, err := n.Versions.Change(t.Context(), upgrade.Change{To: to})
	var lossy *upgrade.LossyError
	if !errors.As(err, &lossy) || n.Versions.Finalized() != from {
		t.Fatalf("from %s to %s, unforced: %v, at %s", from.Version, to, err, n.Versions.Finalized().Version)
	}
	if _, err := n.Versions.Change(t.Context(), upgrade.Change{To: to, Force: true}); err != nil {
		t.Fatalf("from %s to %s, forced: %v", from.Version, to, err)
	}
	awaitRewrite(t, n)
	if f := n.Versions.Finalized(); f.Version != to.Version || f.Levels != to.Levels {
		t.Fatalf("from %s to %s: at %+v", from.Version, to, f)
	}
	status := n.Versions.RewriteStatus()
	want := map[string]int64{}
	for _, l := range lossy.Plan.Losses {
		want[l.TypeName()+" "+l.What.Names()[0]] += l.Records
	}
	checkLosses(t, status.Lost, want)
	if listed := readReport(t, status.Report); !maps.Equal(listed, status.Lost) || status.Planned == 0 {
		t.Errorf("from %s to %s: the report lists %v: %+v", from.Version, to, listed, status)
	}
}
