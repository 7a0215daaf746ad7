//go:build kafka && full

package exactlyonce

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

var (
	seed       = flag.Uint64("seed", 1, "selects the faults and their order")
	duration   = flag.Duration("duration", time.Minute, "time during which faults start; each fault starts at least once")
	faultList  = flag.String("faults", "", "names of faults, with commas; empty: the defaults of each run")
	clientList = flag.String("workers", "", "java4, java3, franz or librdkafka, with commas; the suffix /consumer selects that protocol; empty: the defaults of each run")
)

const (
	partitions = 4
	sideTopic  = "side" // transactions also write to it if a fault recreates it
)

func TestRandomFaults(t *testing.T) {
	const (
		lateFaults  = "late-marker,late-produce,late-request,kcoord-kill,cut"
		otherFaults = "kcoord-kill,kcoord-pause,broker-kill,broker-pause,worker-kill,zombie,abort,recreate," +
			"slow-marker,slow-produce,slow-offsets,slow-end,slow-init,slow-group"
		// After a late Produce, librdkafka stalls even with Kafka's own coordinator.
		withoutLibrdkafka = "java4,java3,franz"
		consumers         = "java4/consumer,franz/consumer"
	)
	for _, c := range []struct {
		name            string
		brokers         int
		layout          layout
		faults, workers string
	}{
		{"sidecar", 1, sidecars, lateFaults, withoutLibrdkafka},
		{"gateway", 3, gateways(1), lateFaults, withoutLibrdkafka},
		{"quorum-of-sidecars", 3, sidecars, lateFaults, withoutLibrdkafka},
		{"quorum-of-gateways", 3, gateways(3), lateFaults, withoutLibrdkafka},
		{"other-faults", 1, sidecars, otherFaults, withoutLibrdkafka + ",librdkafka"},
		{"consumer-protocol", 3, gateways(3), lateFaults + ",zombie", consumers},
		{"consumer-protocol-other-faults", 1, sidecars, otherFaults, consumers + ",librdkafka/consumer"},
		// The group migrates whenever its only member with the consumer protocol leaves or returns.
		{"both-protocols", 1, sidecars, "kcoord-kill,worker-kill,zombie,slow-offsets,slow-group", "java3,librdkafka,franz,java4/consumer"},
	} {
		t.Run(c.name, func(t *testing.T) {
			faultNames, clientNames := choose(t, faults, cmp.Or(*faultList, c.faults)), choose(t, clients, cmp.Or(*clientList, c.workers))
			t.Logf("replay with -seed %d -duration %s", *seed, *duration)
			brokers := newBrokers(t, c.brokers)
			brokers.Start()
			r := &run{proxied: startProxied(t, brokers, c.layout), random: rand.New(rand.NewPCG(*seed, 0)), isDamaged: map[any]bool{}}
			r.copyDuringFaults(faultNames, clientNames)
		})
	}
}

// choose splits a list of names, which must be keys of known up to a slash.
func choose[V any](t *testing.T, known map[string]V, list string) []string {
	names := strings.Split(list, ",")
	for _, name := range names {
		key, _, _ := strings.Cut(name, "/")
		if _, ok := known[key]; !ok {
			t.Fatalf("unknown name %q: use %s", name, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
	}
	return names
}

// run is a site with workers and random faults. Faults overlap, but all begin and end on the test's goroutine. They
// follow a clock that stands still during each event, so the seed alone decides their order.
type run struct {
	*proxied
	random  *rand.Rand
	workers []*worker

	now       time.Duration
	events    []event
	isDamaged map[any]bool // by the target of a fault
	delays    []*lateproxy.Delay
}

type event struct {
	at time.Duration
	do func()
}

func (r *run) copyDuringFaults(faultNames, clientNames []string) {
	side := ""
	if slices.Contains(faultNames, "recreate") {
		side = sideTopic
	}
	r.copyDuring(clientNames, side, func() { r.injectFaults(faultNames) })
}

// copyDuring runs workers during some faults, and checks their output. The name of the side topic may be empty.
func (r *run) copyDuring(clientNames []string, sideName string, faults func()) {
	input, output := r.CreateTopic(r.t, inputTopic, partitions), r.CreateTopic(r.t, outputTopic, partitions)
	var side txnworker.Topic
	if sideName != "" {
		side = r.CreateTopic(r.t, sideName, 1)
	}
	if slices.ContainsFunc(clientNames, func(name string) bool { return strings.HasPrefix(name, "librdkafka") }) {
		r.commitStart()
	}
	r.startWorkers(clientNames, side.Name)
	defer r.explainFailure()
	stopFeeding := r.feed(input)
	for _, w := range r.workers {
		rig.Await(r.t, "a transaction of "+w.String(), func() bool { return w.commits() > 0 })
	}

	faults()

	count := stopFeeding()
	r.Kcoord.AwaitOffsets(workerGroup, inputTopic, partitions, count)
	rig.ExpectRunning(r.t, r.Kcoord.Nodes...)
	for _, w := range r.workers {
		r.kill(w)
		r.t.Logf("%s committed %d transactions", w, w.commits())
		if count := w.resets(); count > 0 {
			r.t.Logf("RETRY: %s created new clients %d times, because librdkafka had lost a position", w, count)
		}
	}
	rig.Check(r.t, output.Check(r.t.Context(), slices.Repeat([]int64{count}, partitions)))
	if side.Name != "" {
		_, err := side.ReadCommitted(r.t.Context())
		rig.Check(r.t, err)
	}
	r.t.Logf("each of %d records has one copy", count*partitions)
}

// commitStart gives each partition of the input the offset 0. librdkafka can lose a position (see poll in librdkafka_app.py).
// The worker notices that only because a missing offset is then always an error.
func (r *run) commitStart() {
	var start kadm.Offsets
	for p := range int32(partitions) {
		start.AddOffset(inputTopic, p, 0, -1)
	}
	client := r.Kcoord.Franz(r.t)
	defer client.Close() // the faults must hit only the workers' connections
	rig.Retry(r.t, "the first offsets", func() error { return kadm.NewClient(client).CommitAllOffsets(r.t.Context(), workerGroup, start) })
}

func (r *run) startWorkers(clientNames []string, side string) {
	for i, name := range clientNames {
		client, protocol, _ := strings.Cut(name, "/")
		w := &worker{
			t: r.t, client: client, id: fmt.Sprint(client, "-", i), bootstrap: r.Bootstrap(),
			protocol: cmp.Or(rig.Protocol(protocol), rig.Classic), seed: fmt.Sprint(r.random.Uint32()), sideTopic: side,
		}
		w.start()
		r.workers = append(r.workers, w)
	}
}

// feed writes about 150 records per second. The returned function stops it, and returns the length of each partition.
func (r *run) feed(input txnworker.Topic) (stop func() int64) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var feeding errgroup.Group
	var count int64
	feeding.Go(func() (err error) {
		count, err = input.Feed(ctx, partitions*time.Second/150)
		return err
	})
	return func() int64 {
		cancel()
		rig.Check(r.t, feeding.Wait())
		return count
	}
}

// injectFaults starts rounds of all faults in random order, and completes at least one round. In a quorum it also kills
// the leader every few seconds. It returns when all damage is repaired.
func (r *run) injectFaults(names []string) {
	count := 0
	isOver := func() bool { return count >= len(names) && r.now >= *duration }
	var round []string
	r.repeat(0, 8*time.Second, isOver, func() {
		if len(round) == 0 {
			round = slices.Clone(names)
			r.random.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		}
		for i, name := range round {
			if began := time.Now(); faults[name](r) {
				r.t.Logf("%s: %s at %s", r.now, name, began.Format("15:04:05.000")) // to find it in kcoord's log
				round, count = slices.Delete(round, i, i+1), count+1
				return
			}
		}
	})
	killedLeaders := 0
	if len(r.Kcoord.Nodes) > 1 {
		r.repeat(3*time.Second, 8*time.Second, func() bool { return isOver() && killedLeaders > 0 }, func() {
			if r.killLeader() {
				killedLeaders++
			}
		})
	}
	for len(r.events) > 0 {
		slices.SortStableFunc(r.events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
		next := r.events[0]
		time.Sleep(next.at - r.now)
		r.now, r.events = next.at, r.events[1:]
		next.do()
	}
	delayed := 0
	for _, d := range r.delays {
		if d.Cancel() {
			delayed++
		}
	}
	r.t.Logf("%d faults, %d delayed requests, %d killed leaders", count, delayed, killedLeaders)
	if len(r.delays) > 0 && delayed == 0 {
		r.t.Error("no delay hit a request")
	}
}

func (r *run) after(d time.Duration, do func()) { r.events = append(r.events, event{r.now + d, do}) }

// repeat calls a function at random intervals.
func (r *run) repeat(shortest, longest time.Duration, isOver func() bool, do func()) {
	r.after(r.between(shortest, longest), func() {
		if !isOver() {
			do()
			r.repeat(shortest, longest, isOver, do)
		}
	})
}

func (r *run) between(shortest, longest time.Duration) time.Duration {
	return (shortest + time.Duration(r.random.Int64N(int64(longest-shortest)))).Round(time.Millisecond)
}
