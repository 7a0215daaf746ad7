//go:build kafka && full

package quorumsoak

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	operationCount = flag.Int("operations", 100, "number of operations for each seed of TestRandomOperations")
	seedCount      = flag.Uint64("seeds", 1, "number of seeds of TestRandomOperations, beginning with -seed")
	layoutName     = flag.String("layout", "gateways", "the layout of TestRandomOperations: gateways or coordinator-brokers")
)

var layouts = map[string]layout{"gateways": gateways, "coordinator-brokers": coordinatorBrokers}

func TestOperationsBesideCoordinatorBrokers(t *testing.T) {
	runOperations(t, *seed, coordinatorBrokers, readSchedule(t, *scheduleFile))
}

// coordinatorBrokers is the layout with two data brokers, and three coordinator brokers with sidecars.
func coordinatorBrokers(t *testing.T, seed uint64) *operations {
	ofBrokers, ofKcoord := operationSettings()
	split := rig.NewSplit(t, 2, voterCount, ofBrokers, ofKcoord)
	o := &operations{soak: newSoak(t, seed, split.Data, 0, nil), fallible: split.Coordinators, proxies: map[*rig.Broker]*lateproxy.Proxy{}}
	o.nodes = split.Kcoord.Nodes
	for _, b := range split.Data {
		b.Client.Advertised = freeport.Address()
		o.proxies[b] = lateproxy.StartAt(t, b.Client.Advertised, b.Client.Address)
	}
	for i, b := range split.Coordinators {
		o.proxies[b] = lateproxy.StartAt(t, freeport.Address(), b.Client.Address)
		o.nodes[i].Settings["upstream"] = o.proxies[b].Addr()
	}
	split.Brokers.Start()
	split.PlaceTopics()
	split.Cordon()
	return o
}

func TestRandomOperations(t *testing.T) {
	if layouts[*layoutName] == nil {
		t.Fatalf("unknown layout %q", *layoutName)
	}
	weights := map[string]int{}
	for name, c := range commands {
		weights[name] = c.weight
	}
	for name, e := range events {
		weights[name] = e.weight
	}
	var names []string // each as often as its weight says
	for _, name := range chooseFaults(t, weights) {
		names = append(names, slices.Repeat([]string{name}, weights[name])...)
	}
	for i := range *seedCount {
		t.Run(fmt.Sprint("seed=", *seed+i), func(t *testing.T) {
			t.Parallel()
			runOperations(t, *seed+i, layouts[*layoutName], randomSchedule(*seed+i, names, *operationCount))
		})
	}
}

// randomSchedule draws operations from the names. Most events interrupt the command before them. Half of the commands
// keep the previous target, because most faults need several operations on one name.
func randomSchedule(seed uint64, names []string, count int) (steps schedule) {
	random := rand.New(rand.NewPCG(seed, 1))
	var target string
	for range count {
		name := names[random.IntN(len(names))]
		if c, isCommand := commands[name]; isCommand {
			s := step{command: name}
			if len(c.targets) > 0 {
				if !slices.Contains(c.targets, target) || random.IntN(2) == 0 {
					target = c.targets[random.IntN(len(c.targets))]
				}
				s.target = target
			}
			steps = append(steps, s)
			continue
		}
		if last := len(steps) - 1; last >= 0 && steps[last].event == "" && random.IntN(5) > 0 {
			if both := (step{steps[last].command, steps[last].target, name}); both.check() == nil {
				steps[last] = both
				continue
			}
		}
		steps = append(steps, step{event: name})
	}
	return steps
}
