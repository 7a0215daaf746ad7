//go:build kafka && full

package quorumsoak

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

var (
	operationCount = flag.Int("operations", 100, "number of operations for each seed of TestRandomOperations")
	seedCount      = flag.Uint64("seeds", 1, "number of seeds of TestRandomOperations, beginning with -seed")
)

func TestRandomOperations(t *testing.T) {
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
			runOperations(t, *seed+i, randomSchedule(*seed+i, names, *operationCount))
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
