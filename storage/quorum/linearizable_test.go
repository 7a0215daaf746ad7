package quorum

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/anishathalye/porcupine"
)

// never is the response time of a write with an unknown result.
const never = math.MaxInt64

// operation is a read or a swap of a register. Times are positive, and no value is written twice.
type operation struct {
	call, response int64
	read           string // unknown if the response is never
	written        string // empty for a read
}

// chain is a write and all operations that have seen its value or a successor. Nothing can come between them.
type chain struct {
	first                   string
	lastCall, firstResponse int64
}

// checkLinearizable needs no search, because each swap names its predecessor. A general checker takes exponential time if
// many reads wait for one election.
func checkLinearizable(history []operation) error {
	heads := []operation{{}} // the empty value is written at time 0
	readers := map[string][]operation{}
	for _, op := range history {
		if op.response == never {
			heads = append(heads, op)
		} else {
			readers[op.read] = append(readers[op.read], op)
		}
	}
	var chains []chain
	for _, head := range heads {
		c, err := takeChain(head, readers)
		if err != nil {
			return err
		}
		// Each cycle of chains contains a cycle of two.
		for _, other := range chains {
			if c.firstResponse < other.lastCall && other.firstResponse < c.lastCall {
				return fmt.Errorf("the chains %+v and %+v overlap", other, c)
			}
		}
		chains = append(chains, c)
	}
	if len(readers) > 0 {
		return fmt.Errorf("no earlier write explains %+v", readers)
	}
	return nil
}

// takeChain removes the operations that follow a write from readers, and checks their order.
func takeChain(write operation, readers map[string][]operation) (chain, error) {
	c := chain{write.written, write.call, write.response}
	for {
		var reads, swaps []operation
		for _, op := range readers[write.written] {
			if op.written == "" {
				reads = append(reads, op)
			} else {
				swaps = append(swaps, op)
			}
		}
		delete(readers, write.written)
		for _, step := range [][]operation{reads, swaps} {
			begin := c.lastCall
			for _, op := range step {
				if op.response < begin {
					return c, fmt.Errorf("%+v has ended before the call at %d, which must precede it", op, begin)
				}
				c.lastCall, c.firstResponse = max(c.lastCall, op.call), min(c.firstResponse, op.response)
			}
		}
		switch len(swaps) {
		case 0:
			return c, nil
		case 1:
			write = swaps[0]
		default:
			return c, fmt.Errorf("several writes have replaced the same value: %+v", swaps)
		}
	}
}

func TestCheckAgreesWithPorcupine(t *testing.T) {
	register := porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) {
			op := input.(operation)
			if op.written == "" {
				return op.read == state, state
			}
			return op.response == never || op.read == state, op.written
		},
	}
	rng := rand.New(rand.NewPCG(1, 0))
	results := map[bool]int{}
	for range 20_000 {
		history := randomHistory(rng)
		var ops []porcupine.Operation
		for _, op := range history {
			ops = append(ops, porcupine.Operation{Input: op, Call: op.call, Return: op.response})
		}
		want := porcupine.CheckOperations(register, ops)
		if err := checkLinearizable(history); (err == nil) != want {
			t.Fatalf("porcupine says %v, and the check %v: %+v", want, err, history)
		}
		results[want]++
	}
	if min(results[true], results[false]) < 2000 {
		t.Errorf("one of the results is rare: %v", results)
	}
}

// randomHistory returns overlapping operations. Some of them read a random value.
func randomHistory(rng *rand.Rand) (history []operation) {
	value := ""
	for i := range 1 + rng.Int64N(9) {
		op := operation{call: 100 + 10*i - rng.Int64N(15), response: 100 + 10*i + rng.Int64N(15), read: value}
		if rng.IntN(5) == 0 {
			op.read = pick(rng, "", fmt.Sprint(rng.Int64N(i+3)), fmt.Sprint(rng.Int64N(i+1)))
		}
		if rng.IntN(3) > 0 {
			op.written, op.response = fmt.Sprint(i), pick(rng, op.response, never)
			value = op.written
		}
		history = append(history, op)
	}
	return history
}
