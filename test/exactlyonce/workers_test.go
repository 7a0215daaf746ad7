//go:build kafka && full

package exactlyonce

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// clients returns the command of a worker, by the name of its client library.
var clients = map[string]func(t *testing.T, args []string) *exec.Cmd{
	"java4": func(t *testing.T, args []string) *exec.Cmd { return javaWorker(rig.Jars(t, rig.KafkaVersion), args) },
	"java3": func(t *testing.T, args []string) *exec.Cmd {
		classPath, err := rig.JavaClient("3.9.1")
		rig.Check(t, err)
		return javaWorker(classPath, args)
	},
	"franz": func(t *testing.T, args []string) *exec.Cmd {
		self, err := os.Executable()
		rig.Check(t, err)
		return exec.Command(self, append([]string{workerCommand}, args...)...)
	},
	"librdkafka": func(t *testing.T, args []string) *exec.Cmd {
		return python(t, append([]string{"testdata/worker.py"}, args...)...)
	},
}

func javaWorker(classPath string, args []string) *exec.Cmd {
	return rig.Java(context.Background(), classPath, append([]string{"testdata/Worker.java"}, args...)...)
}

// worker is an exactly-once application, across its restarts.
type worker struct {
	*rig.Process // of the latest start

	t          *testing.T
	client, id string
	args       []string // bootstrap servers, transactional id, seed, side topic or "", protocol
	earlier    string   // the logs before the latest start
}

func (w *worker) String() string { return "worker " + w.id }

func (w *worker) start() {
	if w.Process != nil {
		w.earlier += w.Log() + "\n"
	}
	w.Process = rig.Background(w.t, w.String(), clients[w.client](w.t, w.args))
}

func (w *worker) commits() int { return w.count("\ncommitted") }

// resets returns how often librdkafka has lost a position.
func (w *worker) resets() int { return w.count("_AUTO_OFFSET_RESET") }

func (w *worker) count(text string) int { return strings.Count("\n"+w.earlier+w.Log(), text) }
