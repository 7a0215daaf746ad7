package scenario

import (
	"crypto/rand"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

const (
	// patience limits the wait for an event within a scenario. It is shorter than the 30 s timeouts of a classicMember,
	// so an expired session cannot pass for the event.
	patience = 25 * time.Second

	// startPatience limits the wait for responses, starts and elections.
	startPatience = 90 * time.Second
)

// Scenario is a scripted client.
type Scenario struct {
	Name string
	play func(*Run)
}

var scenarios []Scenario

func add(name string, play func(*Run)) { scenarios = append(scenarios, Scenario{name, play}) }

// All returns the scenarios, sorted by name.
func All() []Scenario {
	return slices.SortedFunc(slices.Values(scenarios), func(a, b Scenario) int { return strings.Compare(a.Name, b.Name) })
}

// NeedsOwnTarget reports whether the scenario kills or starts servers. No other scenario may use its target meanwhile.
func (s Scenario) NeedsOwnTarget() bool {
	return strings.Contains(s.Name, "crash/") || strings.HasPrefix(s.Name, "quorum/")
}

// Target is the system under test. A quorum/ scenario uses only Cluster, and the others never use it.
type Target struct {
	Address string

	// Restart kills the coordinator with SIGKILL and starts it again. Topics and their records must survive.
	Restart func() error

	// Cluster runs one of the commands that .ci/cluster describes, and returns its output.
	Cluster func(args ...string) (string, error)
}

// Play runs the scenario and returns its transcript. It stops after the first line that differs from want, unless want
// is empty. It returns an error if the scenario could not go on; the transcript then ends with the same text.
func (s Scenario) Play(target Target, want string) (transcript string, err error) {
	r := &Run{
		target: target,
		want:   want,
		prefix: "cf" + strings.ToLower(rand.Text()[:20]) + "-",
		conns:  map[string]*Conn{},
	}
	defer func() {
		switch p := recover().(type) {
		case nil, differs:
		case failure:
			err = p.error
		default: // most often an unexpected response with too few elements
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
		if err != nil {
			fmt.Fprintf(&r.transcript, "! %v\n", err)
		}
		r.closeConns()
		transcript = r.transcript.String()
	}()
	s.play(r)
	return "", nil
}

// A scenario ends early by a panic with one of these types.
type (
	failure struct{ error }
	differs struct{}
)

// Run is one execution of a scenario. Only the scenario's goroutine may use it.
type Run struct {
	target     Target
	prefix     string // makes the names of groups, topics and transactional ids unique
	conns      map[string]*Conn
	labels     []label // longest value first
	quorum     *quorum // nil except in quorum/ scenarios
	want       string
	transcript strings.Builder
	quiet      bool

	hidesEpochs bool // epochs differ between runs, so those above 0 appear as "some"
}

// Fail ends the scenario.
func (r *Run) Fail(format string, args ...any) { panic(failure{fmt.Errorf(format, args...)}) }

// check ends the scenario if err is not nil.
func (r *Run) check(err error) {
	if err != nil {
		panic(failure{err})
	}
}

// Note writes a comment to the transcript.
func (r *Run) Note(format string, args ...any) { r.log("# " + fmt.Sprintf(format, args...)) }

func (r *Run) log(line string) {
	if r.quiet {
		return
	}
	r.transcript.WriteString(line + "\n")
	if r.want != "" && !strings.HasPrefix(r.want, r.transcript.String()) {
		panic(differs{})
	}
}

// ID returns a group id, topic name or transactional id that is unique to this run. The transcript shows the short name.
func (r *Run) ID(short string) string { return r.prefix + short }

// Quiet runs f without writing to the transcript.
func (r *Run) Quiet(f func()) {
	was := r.quiet
	r.quiet = true
	defer func() { r.quiet = was }()
	f()
}

// Until polls a condition until it holds. The transcript shows only the goal.
func (r *Run) Until(goal string, holds func() bool) { r.poll(goal, patience, holds) }

// UntilStarted is like Until, but allows for the time that a start or an election takes.
func (r *Run) UntilStarted(goal string, holds func() bool) { r.poll(goal, startPatience, holds) }

func (r *Run) poll(goal string, limit time.Duration, holds func() bool) {
	deadline := time.Now().Add(limit)
	r.Quiet(func() {
		for !holds() {
			if time.Now().After(deadline) {
				r.Fail("not within %s: %s", limit, goal)
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	r.Note("until %s", goal)
}

// Sleep waits, and notes that in the transcript.
func (r *Run) Sleep(d time.Duration) {
	r.Note("sleep %s", d)
	time.Sleep(d)
}

// Restart closes all connections, restarts the server, and waits until the coordinators of some groups have loaded.
func (r *Run) Restart(groups ...string) {
	r.closeConns()
	r.Note("restart")
	r.check(r.target.Restart())
	for _, g := range groups {
		r.awaitGroupCoordinator(g)
	}
}

func (r *Run) closeConns() {
	for _, c := range r.conns {
		c.Close()
	}
}
