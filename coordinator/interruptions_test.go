package coordinator

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// TestInterruptedLoop interrupts the exactly-once loop before each request of a transaction, and after the last one. The
// transaction has a presumed partition, and the lazy records of the previous one are still waiting when it begins.
func TestInterruptedLoop(t *testing.T) {
	interruptions := map[string]func(*world){
		"crash":                  (*world).restart,
		"election":               (*world).elect,
		"downgrade":              func(w *world) { w.setVersion("3.9") },
		"downgrade and election": func(w *world) { w.setVersion("2.8"); w.elect() },
	}
	for name, interrupt := range interruptions {
		atEachStep(t, name, func(w *world, p *loopProducer, rest []func()) {
			interrupt(w)
			p.n = w.node
			for _, step := range rest {
				step()
			}
			if got := stableOffset(p.t, p.n, "g"); got != 2 {
				w.fatalf("the offset is %d, want 2", got)
			}
		})
	}
}

// A restore keeps the offset of each transaction that the backup has decided, and leaves no offset pending.
func TestRestoredLoop(t *testing.T) {
	atEachStep(t, "restore", func(w *world, p *loopProducer, rest []func()) {
		w.save()
		w.restore(true)
		w.wait(time.Second)
		want := int64(1)
		if len(rest) == 0 {
			want = 2
		}
		if got := stableOffset(p.t, w.node, "g"); got != want {
			w.fatalf("the offset is %d, want %d", got, want)
		}
	})
}

// atEachStep calls play at each point of a producer's second transaction, in both transaction versions. rest has the remaining
// requests.
func atEachStep(t *testing.T, name string, play func(w *world, p *loopProducer, rest []func())) {
	for _, version := range []int16{1, 2} {
		for done := range len((&loopProducer{version: version}).steps()) + 1 {
			t.Run(fmt.Sprintf("%s, version %d, after %d requests", name, version, done), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t.Fatalf, t.TempDir())
					defer w.close()
					w.delayLazy()
					p := newLoopProducer(t, w.node, version)
					p.commit()
					steps := p.steps()
					for _, step := range steps[:done] {
						step()
					}
					play(w, p, steps[done:])
				})
			})
		}
	}
}
