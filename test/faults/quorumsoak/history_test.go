package quorumsoak

import (
	"fmt"
	"math"
	"time"

	"github.com/anishathalye/porcupine"
)

type kind string

const (
	read               kind = "read"
	acknowledgedCommit kind = "acknowledged commit"
	failedCommit       kind = "failed commit" // it may still take effect
)

const noOffset int64 = -1

// operation is a request for a group's offset. No two commits of a group have the same offset.
type operation struct {
	kind           kind
	node           int
	offset         int64
	call, response time.Time
}

func (o operation) String() string {
	const layout = "15:04:05.000"
	return fmt.Sprintf("%s of offset %d at node %d (%s to %s)", o.kind, o.offset, o.node, o.call.Format(layout), o.response.Format(layout))
}

// checkOrder finds reads that return an older offset than an earlier read or acknowledged commit. Linearizability alone
// would allow an abandoned commit to overwrite newer ones at any later time.
func checkOrder(history []operation) error {
	for _, later := range history {
		if later.kind != read {
			continue
		}
		for _, earlier := range history {
			if earlier.offset > later.offset && earlier.kind != failedCommit && earlier.response.Before(later.call) {
				return fmt.Errorf("the offset went back: %s, then %s", earlier, later)
			}
		}
	}
	return nil
}

var register = porcupine.Model{
	Init: func() any { return noOffset },
	Step: func(state, input, _ any) (bool, any) {
		op := input.(operation)
		return op.kind != read || state == op.offset, op.offset
	},
}

// checkLinearizable leaves out the failed commits that no read has seen. They cannot change the result, and each would
// double porcupine's search. The result is Unknown if the search takes too long.
func checkLinearizable(history []operation) porcupine.CheckResult {
	wasRead := map[int64]bool{}
	for _, op := range history {
		if op.kind == read {
			wasRead[op.offset] = true
		}
	}
	var all []porcupine.Operation
	for _, op := range history {
		call, response := op.call.Sub(history[0].call), op.response.Sub(history[0].call)
		if op.kind == failedCommit {
			if !wasRead[op.offset] {
				continue
			}
			response = math.MaxInt64
		}
		all = append(all, porcupine.Operation{Input: op, Call: int64(call), Return: int64(response)})
	}
	return porcupine.CheckOperationsTimeout(register, all, time.Minute)
}
