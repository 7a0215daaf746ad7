//go:build kafka

package survival

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const partitions = 3

// appNames have the form LIBRARY.KIND.
var appNames = []string{
	"java.classic", "java.consumer", "java.copy", "librdkafka.classic", "librdkafka.consumer", "librdkafka.copy",
	"franz-go.classic", "franz-go.consumer", "franz-go.copy", "sarama.classic", "sarama.copy",
	"aiokafka.classic", "aiokafka.copy", "kafkajs.classic", "kafkajs.copy",
	"kafka-go.copy", "kafka-python.classic", "kafka-python.copy", "renamed-librdkafka.classic", "renamed-librdkafka.copy",
}

func selectApps(pattern string) []string {
	selected := regexp.MustCompile(pattern)
	return slices.DeleteFunc(slices.Clone(appNames), func(name string) bool { return !selected.MatchString(name) })
}

// failsWithKafka ends for good if its coordinator changes during an EndTxn, also with Kafka alone. That is a matter of chance,
// so the table checks only its output: see TestOpenTransactionsOfKafkaJS. With Kafka alone, it can also repeat records.
const failsWithKafka = "kafkajs.copy"

// libraryCommand installs a library if it is missing, and returns the command of its applications.
func libraryCommand(t *testing.T, library string) *exec.Cmd {
	python := func(pkg string) *exec.Cmd {
		interpreter, err := rig.Python(pkg)
		rig.Check(t, err)
		return exec.Command(interpreter, "-u", "testdata/"+library+"_app.py")
	}
	switch library {
	case "java":
		return rig.Java(context.Background(), rig.Jars(t, rig.KafkaVersion), "testdata/App.java")
	case "librdkafka":
		return python(rig.ConfluentKafka)
	case "renamed-librdkafka":
		return libraryCommand(t, "librdkafka")
	case "kafka-python":
		return python("kafka-python==3.0.13")
	case "aiokafka":
		return python("aiokafka==0.14.0")
	case "kafkajs":
		return kafkaJSCommand(t, "testdata/kafkajs_app.js")
	}
	self, err := os.Executable()
	rig.Check(t, err)
	return exec.Command(self, library)
}

func kafkaJSCommand(t *testing.T, args ...string) *exec.Cmd {
	modules, err := rig.NodeModules("kafkajs@2.2.4")
	rig.Check(t, err)
	return exec.Command("env", append([]string{"NODE_PATH=" + modules, "node"}, args...)...)
}

// app is an application, across its restarts.
type app struct {
	t    *testing.T
	name string

	isEndReported bool // an operation has already reported that this process exited or hung

	mu          sync.Mutex
	process     *rig.Process
	parsed      int               // bytes of its log
	next        [partitions]int64 // follows the highest offset that it has read
	uncommitted map[int]int64     // follows the latest offset that it has read since its latest commit, by partition
	committed   [partitions]int64
	committedAt [partitions]time.Time
	pause       time.Duration // the longest one in the current operation
	notes       []string      // its other lines in the current operation
}

func (a *app) isCopy() bool { return strings.HasSuffix(a.name, copyKind) }

func (a *app) start(bootstrap []string, user string) {
	library, kind, _ := strings.Cut(a.name, ".")
	cmd := libraryCommand(a.t, library)
	cmd.Args = append(cmd.Args, kind, strings.Join(bootstrap, ","), a.name, user)
	a.isEndReported = false
	a.mu.Lock()
	defer a.mu.Unlock()
	a.process, a.parsed, a.uncommitted = rig.Background(a.t, a.name, cmd), 0, map[int]int64{}
}

// killWithStacks ends an application that hangs. Those in Go and Java first show where they wait.
func (a *app) killWithStacks() {
	before := len(a.process.Log())
	a.process.Signal(syscall.SIGQUIT)
	time.Sleep(time.Second)
	a.process.Kill()
	a.t.Logf("%s has hung at:\n%s", a.name, a.process.Log()[before:])
}

// parse handles the lines that the application has printed since the previous call.
func (a *app) parse(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for line := range strings.Lines(a.process.Log()[a.parsed:]) {
		if !strings.HasSuffix(line, "\n") {
			return
		}
		a.parsed += len(line)
		var p int
		var offset int64
		switch {
		case scan(line, "read %d %d", &p, &offset):
			if offset > a.next[p] {
				a.t.Errorf("%s has skipped from %d to %d in partition %d", a.name, a.next[p], offset, p)
			}
			a.next[p], a.uncommitted[p] = max(a.next[p], offset+1), offset+1
		case line == "committed\n":
			for p := range a.uncommitted {
				a.commit(p, now)
			}
		case scan(line, "committed %d", &p):
			a.commit(p, now)
		default:
			if a.isCopy() && strings.HasPrefix(line, "error:") { // the records may be aborted
				clear(a.uncommitted)
			}
			a.notes = append(a.notes, fmt.Sprintf("%s %.300s", now.Format(clock), strings.TrimSpace(line)))
		}
	}
}

func scan(line, format string, values ...any) bool {
	_, err := fmt.Sscanf(line, format, values...)
	return err == nil
}

func (a *app) commit(partition int, now time.Time) {
	a.pause = max(a.pause, now.Sub(a.committedAt[partition]))
	a.committed[partition], a.committedAt[partition] = a.uncommitted[partition], now
	delete(a.uncommitted, partition)
}

const clock = "15:04:05.0"

// hasReached reports whether the application has committed an offset in all partitions.
func (a *app) hasReached(offset int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Min(a.committed[:]) >= offset
}

type fate string

const (
	survived fate = "survived"
	exited   fate = "exited"
	hung     fate = "hung"
)

// result is one cell of the table.
type result struct {
	fate  fate
	pause time.Duration
	log   string
}

func (r result) String() string {
	if r.fate == survived {
		return fmt.Sprintf("%.1f s", r.pause.Seconds())
	}
	return string(r.fate)
}

// takeResult returns the result since the previous call. An application hangs if it has not reached the offset.
func (a *app) takeResult(offset int64) result {
	r := result{fate: survived}
	if !a.process.Runs() {
		r.fate = exited
	} else if !a.hasReached(offset) {
		r.fate = hung
	}
	a.parse(time.Now())
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.notes); n > 20 {
		a.notes = slices.Replace(a.notes, 10, n-10, "…")
	}
	r.pause, r.log = a.pause, strings.Join(a.notes, "\n")
	a.pause, a.notes = 0, nil
	return r
}
