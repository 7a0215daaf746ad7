//go:build kafka && full

package exactlyonce

import (
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// explainFailure shows kcoord's view of the workers and their stacks, if the test has failed. It must run before the
// test's cleanups kill the processes.
func (r *run) explainFailure() {
	if !r.t.Failed() {
		return
	}
	// If a node is damaged, each command could wait for a repair that never comes.
	if i := slices.IndexFunc(r.Kcoord.Nodes, (*rig.Node).Runs); i >= 0 && !r.isDamaged[anyNode] {
		for _, command := range []string{"groups describe " + workerGroup, "groups history " + workerGroup, "txns list"} {
			out, _ := r.Kcoord.Nodes[i].Admin(append(strings.Fields(command), "--output=wide")...) // out includes errors
			r.t.Logf("kcoord %s:\n%s", command, out)
		}
	}
	for _, w := range r.workers {
		if w.Runs() {
			lines := strings.SplitAfter(w.Log(), "\n")
			r.t.Logf("the last lines and the stacks of %s:\n%s%s", w, strings.Join(lines[max(0, len(lines)-6):], ""), w.stacks())
		}
	}
}

// stacks returns the worker's output after SIGQUIT, up to the first pause. A franz-go worker exits.
func (w *worker) stacks() string {
	begin := len(w.Log())
	_ = w.Signal(syscall.SIGCONT) // it may be paused, or may just have exited
	_ = w.Signal(syscall.SIGQUIT)
	end := begin
	for range 10 {
		time.Sleep(time.Second)
		before := end
		if end = len(w.Log()); end == before && end > begin {
			break
		}
	}
	return w.Log()[begin:end]
}
