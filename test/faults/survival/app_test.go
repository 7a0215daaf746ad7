//go:build kafka

package survival

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	inputTopic = "input"
	partitions = 3
)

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

// describeApp returns the application with a name of the form LIBRARY.KIND. Its output topic has the same name.
func describeApp(name string, bootstrap []string) apps.App {
	a := apps.App{Name: name, Bootstrap: bootstrap, Input: inputTopic, Output: name}
	a.Library, a.Kind, _ = strings.Cut(name, ".")
	if a.Library == "renamed-librdkafka" {
		a.Library, a.Settings = "librdkafka", rig.Settings{"common.client.software.name": "billing", "common.client.software.version": "1.0"}
	}
	return a
}

// app is an application, across its restarts.
type app struct {
	t    *testing.T
	name string

	protocol      string // if set, it replaces the protocol in the name at the next start
	isEndReported bool   // an operation has already reported that this process exited or hung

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

func (a *app) isCopy() bool { return strings.HasSuffix(a.name, apps.Copy) }

func (a *app) start(bootstrap []string, user string) {
	described := describeApp(a.name, bootstrap)
	described.User, described.Kind = user, cmp.Or(a.protocol, described.Kind)
	cmd := described.Command(a.t)
	a.isEndReported = false
	a.mu.Lock()
	defer a.mu.Unlock()
	a.process, a.parsed, a.uncommitted = rig.Background(a.t, a.name, cmd), 0, map[int]int64{}
}

// killWithStacks ends an application that hangs. Those in Go, Java and librdkafka first show where they wait.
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
