package sidecars

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// In the looks, c is connected, L is left out, and - is no evidence. In the verdicts, ? is none yet, and X is isolated.
func TestVerdictsOnIsolation(t *testing.T) {
	for name, c := range map[string]struct{ looks, verdicts string }{
		"no majority":            {"c--------------", "..............."},
		"a first start":          {"------------LLc", "..............."},
		"a restart":              {"LLc", "??."},
		"cut off, and back":      {"cLLLLLLLLLLLLcL", "...........XX.."},
		"a restart when cut off": {"LLLLLLLLLLLL", "??????????XX"},
		"lost answers":           {"cLLLL-LLLLLL-L", "...........XXX"},
		"the quorum fails too":   {"cLLLLLLLLLLL-----L", "...........XXXXX.."},
		"old evidence":           {"cLLLLLLLLL-----L", "................"},
	} {
		synctest.Test(t, func(t *testing.T) {
			i, looks := NewIsolation(), make(chan Standing)
			defer close(looks)
			go i.Run(t.Context(), time.Second, func(context.Context) Standing { return <-looks }, func(bool) {})
			got := ""
			for _, look := range c.looks {
				looks <- map[rune]Standing{'c': Connected, 'L': LeftOut, '-': NoEvidence}[look]
				synctest.Wait()
				select {
				case <-i.Judged():
					got += map[error]string{nil: ".", ErrIsolated: "X"}[i.Check()]
				default:
					got += "?"
				}
			}
			if got != c.verdicts {
				t.Errorf("%s: got %s, want %s", name, got, c.verdicts)
			}
		})
	}
}
