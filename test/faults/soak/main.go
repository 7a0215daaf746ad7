package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"syscall"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// plan holds the parameters of a run.
type plan struct {
	duration time.Duration
	rounds   int

	connections, groups, offsets            int
	heartbeatEvery, commitEvery, fetchEvery time.Duration // intervals of each member

	only   string  // regular expression for the names of faults
	within float64 // allowed relative increase of p99; with 0, any increase is allowed
	each   bool    // one round for each fault, instead of all faults in each round
	seed   uint64

	// isTimed adds the checks that depend on the machine's speed, and the two phases of a round that only they need.
	isTimed bool
}

func main() {
	p := plan{isTimed: true}
	role := flag.String("role", "", "bad: run as the process of the bad clients")
	flag.Uint64Var(&p.seed, "seed", rand.Uint64N(1e6), "repeats the bytes that the bad clients send, but not their timing")
	flag.DurationVar(&p.duration, "duration", 10*time.Minute, "duration of all phases together")
	flag.IntVar(&p.rounds, "rounds", 10, "number of rounds; each has a phase without bad clients, one with them at a second kcoord, and one with them")
	flag.IntVar(&p.connections, "connections", 10_000, "number of members; each has one connection")
	flag.IntVar(&p.groups, "groups", 1000, "number of groups")
	flag.IntVar(&p.offsets, "offsets", 100_000, "number of offsets of all groups together")
	flag.DurationVar(&p.heartbeatEvery, "heartbeat", 3*time.Second, "interval of a member's heartbeats")
	flag.DurationVar(&p.commitEvery, "commit", 5*time.Second, "interval of a member's commits")
	flag.DurationVar(&p.fetchEvery, "fetch", 20*time.Second, "interval of a member's offset fetches")
	flag.StringVar(&p.only, "only", "", "regular expression for the faults to use; empty: all")
	flag.BoolVar(&p.each, "each", false, "run one round for each fault, to find the one that causes a problem")
	flag.Float64Var(&p.within, "within", 0.05, "allowed relative increase of p99 with bad clients; 0: any")
	flag.Parse()
	rig.Program(func(t rig.T) {
		if *role == "bad" {
			rig.Check(t, misbehave(t.Context(), os.Stdin, os.Stdout))
		} else {
			rig.Check(t, soak(t, p))
		}
	})
}

// check returns an error for values that are not possible.
func (p *plan) check() error {
	switch {
	case p.groups < 1 || p.connections < p.groups || p.connections%p.groups != 0:
		return fmt.Errorf("%d connections cannot be divided equally among %d groups", p.connections, p.groups)
	case p.offsets < p.connections || p.offsets%p.connections != 0:
		return fmt.Errorf("%d offsets cannot be divided equally among %d members", p.offsets, p.connections)
	case p.rounds < 2:
		return fmt.Errorf("%d rounds: use at least two, so that the heap can be compared", p.rounds)
	}
	if _, err := regexp.Compile(p.only); err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	if len(p.faults()) < 2 {
		return fmt.Errorf("-only %q matches fewer than two faults: leave out -each", p.only)
	}
	var files syscall.Rlimit
	if need := uint64(p.connections + 3*p.groups); syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil && files.Cur < need {
		return fmt.Errorf("this run needs %d open files, but the limit is %d: raise it with ulimit -n", need, files.Cur)
	}
	return nil
}
