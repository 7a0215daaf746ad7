//go:build kafka && full

package difftest

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	count    = flag.Int("sequences", 300, "number of sequences")
	seedFlag = flag.Uint64("seed", 1, "seed of the first sequence and of the first storm; 0 chooses a random one")
	length   = flag.Int("length", 25, "number of ops in a sequence")
	repeats  = flag.Int("repeats", 3, "number of attempts to reproduce a difference; it is a failure if half of them succeed")
	weird    = flag.Bool("weird", false, "use unusual strings")
)

func TestMain(m *testing.M) { rig.Main(m) }

// firstSeed returns the seed of the first sequence and of the first storm, and prints it.
var firstSeed = sync.OnceValue(func() uint64 {
	seed := cmp.Or(*seedFlag, 1+rand.Uint64N(1<<40))
	fmt.Println("difftest: -seed", seed)
	return seed
})

func TestDifferences(t *testing.T) {
	seeds := make([]uint64, *count)
	for i := range seeds {
		seeds[i] = firstSeed() + uint64(i)
	}
	found := compareSequences(t, seeds)
	if 10*found.noVerdicts > 9*len(seeds) {
		t.Error("less than a tenth of the sequences reached a verdict")
	}
}

// TestRareSequences runs sequences with intended differences that few seeds reach.
func TestRareSequences(t *testing.T) {
	seeds := []uint64{45629706402, 45629706505, 45629706677, 45629706909}
	found := compareSequences(t, seeds)
	if n := int(found.intended.Load()); n < len(seeds) {
		t.Errorf("only %d of the sequences reach an intended difference: if the generator has changed, find new seeds", n)
	}
}

// compareSequences runs a sequence for each seed.
func compareSequences(t *testing.T, all []uint64) *findings {
	servers := startServers()
	seeds := make(chan uint64)
	found := findings{kinds: map[string]int{}}
	var workers sync.WaitGroup
	parallel := 8
	if *restarts {
		parallel = 1
	}
	for range parallel {
		workers.Go(func() {
			for seed := range seeds {
				found.check(t, seed, servers)
			}
		})
	}
	for _, seed := range all {
		seeds <- seed
	}
	close(seeds)
	workers.Wait()
	sharedKcoord().node.ExpectNothingPassed(t)
	t.Logf("%d sequences, %d of them without a verdict and with %d ops not run", len(all), found.noVerdicts, found.left)
	for k, n := range found.kinds {
		t.Logf("%d times: %s", n, k)
	}
	return &found
}

// findings counts differences by kind, so that each kind is printed only a few times.
type findings struct {
	mu    sync.Mutex
	kinds map[string]int

	noVerdicts, left int
	intended         atomic.Int32 // sequences that have ended at an intended difference
}

const maxPrinted = 3

// noVerdict counts a sequence that ended early, and the ops that were not run.
func (f *findings) noVerdict(left int) {
	if left == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.noVerdicts++
	f.left += left
}

// check runs one sequence. After a difference it searches for the shortest sequence with the same difference.
func (f *findings) check(t *testing.T, seed uint64, servers [2]server) {
	runs := 0
	run := func(ops []op) (diff string, s *sequence, at int) {
		s = newSequence(seed, runs, servers, *weird)
		runs++
		diff, at = s.run(ops)
		return diff, s, at
	}
	ops := generate(seed, *length)
	diff, first, at := run(ops)
	if diff == "" {
		if first.endedAsIntended {
			f.intended.Add(1)
		}
		f.noVerdict(len(ops) - at)
		return
	}
	left := len(ops) - at
	// Run the ops again, because the difference may come from a slow machine or from the order of random ids.
	recurrences, endedAsIntended := 0, false
	for range *repeats {
		again, s, againAt := run(ops)
		if again != "" && againAt <= at {
			recurrences++
		}
		endedAsIntended = endedAsIntended || again == "" && s.endedAsIntended
	}
	if 2*recurrences < *repeats {
		t.Logf("RETRY: the difference of seed %d occurred in %d of %d more runs\n%s", seed, recurrences, *repeats, diff)
		if endedAsIntended {
			f.intended.Add(1)
		}
		f.noVerdict(left)
		return
	}
	log := first.log
	shrink(ops[:at+1], func(less []op) bool {
		again, s, _ := run(less)
		if kind(again) != kind(diff) {
			return false
		}
		diff, log = again, s.log
		return true
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.kinds[kind(diff)]++; f.kinds[kind(diff)] <= maxPrinted {
		t.Errorf("replay with -run Differences -sequences 1 -seed %d and the other flags of this run:\n%s\n%s", seed, strings.Join(log, "\n"), diff)
	}
}

// kind removes all numbers from a difference, so that similar differences are counted together.
func kind(diff string) string {
	if i := strings.Index(diff, ":"); i > 0 {
		diff = diff[i:]
	}
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, diff)
}
