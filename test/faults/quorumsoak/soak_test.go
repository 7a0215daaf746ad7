//go:build kafka

package quorumsoak

import (
	"cmp"
	"context"
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	seed      = flag.Uint64("seed", 1, "selects the faults and operations, and their order")
	duration  = flag.Duration("duration", 0, "time during which faults start; each fault runs at least once; 0: the test's default")
	faultList = flag.String("faults", "", "names of faults and operations, with commas; empty: all that the test has")
)

const voterCount = 3

func TestMain(m *testing.M) { rig.Main(m) }

func TestProcessFaults(t *testing.T) {
	names := chooseFaults(t, processFaults)
	s := newSoak(t, *seed, rig.StartBrokers(t, 1, nil), voterCount, withSharedAddress)
	s.start()
	s.injectFaults(processFaults, names, cmp.Or(*duration, 40*time.Second))
	s.finish()
}

// soak is a quorum under load. Only the test's goroutine starts and stops nodes.
type soak struct {
	t       *testing.T
	random  *rand.Rand
	brokers rig.Brokers
	nodes   []*rig.Node  // including those that join later or have left
	voters  *rig.Cluster // at first, the first three nodes

	pools   []*pool // one for each of nodes
	offsets *offsetLoad
	workers *workers
	running sync.WaitGroup // the goroutines of the members and of admin commands

	awaitService func() // returns when a leader serves clients
	stopMembers  func()
	isDowngraded bool
}

// withSharedAddress lets the gateways advertise one address for a single broker.
var withSharedAddress = rig.Settings{"gateway.advertise": "1=" + sharedBroker, "group.initial.rebalance.delay.ms": "0"}

// newSoak returns gateways that are not started, so the caller can change their addresses.
func newSoak(t *testing.T, seed uint64, brokers rig.Brokers, nodeCount int, settings rig.Settings) *soak {
	s := &soak{t: t, brokers: brokers, random: rand.New(rand.NewPCG(seed, 0))}
	for range nodeCount {
		s.nodes = append(s.nodes, rig.NewGateway(brokers[0], settings))
	}
	return s
}

// form forms the quorum, and creates the workers with the options that lead their clients to it.
func (s *soak) form(options func() []kgo.Opt) {
	s.voters = rig.QuorumOf(s.nodes...)
	s.voters.Nodes = slices.Clone(s.nodes[:voterCount])
	s.pools = newPools(s.nodes)
	s.workers = newWorkers(s, options()...)
	s.t.Cleanup(func() {
		for _, n := range s.nodes {
			n.Kill() // ends the requests that wait for a paused node
		}
		s.running.Wait()
		s.workers.wait()
	})
	s.voters.Form()
}

// start forms the quorum, and starts the load.
func (s *soak) start() {
	s.t.Logf("replay with -seed %d", *seed)
	s.offsets = newOffsetLoad(s)
	s.awaitService = s.offsets.awaitCommits
	s.t.Cleanup(s.offsets.running.Wait)
	s.form(s.sharedAddressOptions)
	s.startMembers()
	s.offsets.resume()
	s.workers.start(50 * time.Millisecond)
}

// chooseFaults returns the names in the flag, or the default ones.
func chooseFaults[F any](t *testing.T, faults map[string]F) []string {
	all := slices.Sorted(maps.Keys(faults))
	if *faultList == "" {
		return slices.DeleteFunc(all, func(name string) bool { return name == rollbackFault })
	}
	names := strings.Split(*faultList, ",")
	for _, name := range names {
		if !slices.Contains(all, name) {
			t.Fatalf("unknown fault %q: use %s", name, strings.Join(all, ", "))
		}
	}
	return names
}

// injectFaults runs rounds of all faults in random order, and always completes the first round. The first round hits
// the leader. Later, a third of the faults hit a follower.
func (s *soak) injectFaults(faults map[string]fault, names []string, d time.Duration) {
	for count, began := 0, time.Now(); count < len(names) || time.Since(began) < d; count++ {
		if count%len(names) == 0 {
			s.random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		}
		time.Sleep(time.Second) // franz-go backs off, and needs this time to start new transactions
		name, target, role := names[count%len(names)], s.awaitHealthy(), "leader"
		if count >= len(names) && s.random.IntN(3) == 0 {
			target, role = s.voters.Others(target)[s.random.IntN(voterCount-1)], "follower"
		}
		s.logf("%s: %s, the %s (%d transactions so far)", name, target, role, s.workers.transactions())
		if count%faultsPerVersion == 0 {
			s.changeVersion(s.voters.Others(target)[0], func() { faults[name](s, target) })
		} else {
			faults[name](s, target)
		}
		s.offsets.awaitCommits()
	}
}

// finish restores a backup, stops the load, and checks the whole run.
func (s *soak) finish() {
	s.awaitHealthy()
	s.restoreBackup()
	s.offsets.finish()
	s.workers.finish(s.voters.AwaitOffsets)
	rig.ExpectRunning(s.t, s.voters.Nodes...)
}

// awaitHealthy waits until all voters have the entries that were committed before the call, and returns the leader.
// It ends the test if the load has found a violation.
func (s *soak) awaitHealthy() *rig.Node {
	if s.t.Failed() {
		s.t.FailNow()
	}
	rig.ExpectRunning(s.t, s.voters.Nodes...)
	s.voters.AwaitReplication()
	return s.voters.Leader()
}

// logf adds the time of day, for comparison with the logs of the nodes.
func (s *soak) logf(format string, args ...any) {
	s.t.Helper()
	s.t.Logf(time.Now().Format("15:04:05.000 ")+format, args...)
}

// sleepBetween sleeps for a random time.
func (s *soak) sleepBetween(shortest, longest time.Duration) {
	time.Sleep(shortest + time.Duration(s.random.Int64N(int64(longest-shortest))))
}

// sleep reports whether the time passed before the context ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
