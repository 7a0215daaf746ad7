package main

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/kcoord/kcoord/test/helpers/quantile"
)

// verdict compares the p99 latencies with and without bad clients, and the memory of early and late phases.
func (p plan) verdict(w io.Writer, phases []phase) error {
	if !p.isTimed {
		return memory(w, phases[1:]) // on a busy machine, the first phase may do too little to fill the pools and caches
	}
	return errors.Join(p.latency(w, phases), memory(w, phases[atServer:]))
}

// latency compares the p99 latency of each phase with that of the calm phase in the same round, and takes the median
// over all rounds. Slow changes of the machine affect both phases equally.
func (p plan) latency(w io.Writer, phases []phase) (err error) {
	for k := range kinds {
		var p99 [placements][]float64
		// For each round, the p99 latency with bad clients, divided by that of the calm phase. In machine the bad
		// clients use the decoy; in kcoord they use the same kcoord as the good clients.
		var machine, kcoord []float64
		for round := range slices.Chunk(phases, int(placements)) {
			for with, ph := range round {
				p99[with] = append(p99[with], ph.tally.quantiles(0.99)[k])
			}
			i := len(machine)
			machine = append(machine, ratio(p99[atDecoy][i], p99[calm][i]))
			kcoord = append(kcoord, ratio(p99[atServer][i], p99[calm][i]))
		}
		fmt.Fprintf(w, "p99 of a %s: %.2f ms without bad clients, %.2f ms with them at the decoy (%+.0f %%), %.2f ms with them (%+.0f %%)\n",
			k, quantile.Median(p99[calm]), quantile.Median(p99[atDecoy]), quantile.Median(p99[atServer]), 100*(quantile.Median(machine)-1), 100*(quantile.Median(kcoord)-1))
		if higher := quantile.Median(kcoord) - 1; p.within > 0 && higher > p.within {
			err = errors.Join(err, fmt.Errorf("soak: p99 of a %s is %.0f %% higher with bad clients; %.0f %% are allowed", k, 100*higher, 100*p.within))
		}
	}
	var late []uint32
	for _, ph := range phases {
		late = append(late, ph.tally.behind...)
	}
	fmt.Fprintf(w, "requests sent late: %d, p99 of the delay: %.2f ms\n", len(late), milliseconds(late, 0.99))
	return err
}

// memory compares the heap of early and late phases, measured after garbage collections. The first phase must have bad
// clients, so that pools and caches have filled up.
func memory(w io.Writer, phases []phase) error {
	third := max(1, len(phases)/3)
	heap := func(of []phase) float64 {
		var all []float64
		for _, ph := range of {
			all = append(all, ph.after.heap)
		}
		return quantile.Median(all)
	}
	early, late := heap(phases[:third]), heap(phases[len(phases)-third:])
	fmt.Fprintf(w, "heap after a garbage collection: %.1f MB early, %.1f MB late; RSS at the end: %.0f MB\n", early, late, phases[len(phases)-1].peak.rss)
	const more = 1.1
	if late > early*more+2 {
		return fmt.Errorf("soak: a leak: the heap grew from %.1f MB to %.1f MB", early, late)
	}
	return nil
}

// ratio returns the ratio of two latencies, or 1 if nothing was measured.
func ratio(a, b float64) float64 {
	if b == 0 {
		return 1
	}
	return a / b
}
