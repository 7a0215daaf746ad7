package clientpath

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	interval = 5 * time.Second
	// viewInterval is how often a node checks whether its View has changed. A change starts a round of connection tests at once.
	viewInterval = 100 * time.Millisecond
	// followUp replaces interval as the pause after a connection test that was triggered by a change of the View. It is shorter,
	// because other nodes may notice the change later, so the result may soon be outdated. It also applies while Result.Unknown
	// is set.
	followUp = time.Second
	// learnInterval is how often a follower tries the addresses that it would have to test as the leader. The follower stops
	// trying an address once it has worked. If the follower becomes the leader, it then knows that the address can work.
	learnInterval = time.Minute
	// Patience is how long a step of the connection test may keep failing before it counts as a fault, if it has worked before.
	// It allows for the nine seconds that Kafka needs to replace a dead broker.
	Patience = 15 * time.Second
)

// Verdict says whether clients reach a node at the addresses that they are given for it. It is empty until the node has tested
// these addresses. The nodes of a quorum exchange verdicts, so the strings must not change.
type Verdict string

// Verdicts, from the best to the worst.
const (
	Found      Verdict = "found"
	Unverified Verdict = "unverified"
	Lost       Verdict = "lost"
)

// Fault is a failed step of the connection test, which shows that clients cannot reach a node or a broker, or that they bypass
// kcoord.
type Fault struct {
	Text         string // a sentence without its period
	IsSevere     bool   // the fault affects clients now; if false, it would affect them only if this node became the leader
	IsUnanswered bool   // a connection has got no answer at all
	IsBypass     bool   // the address leads directly to a broker
}

// Result is the result of one run of the connection test.
type Result struct {
	Faults      []Fault
	NotVerified []string // one sentence for each unverified step, without its final period
	Own         Verdict
	// Unknown describes a step of the connection test that worked earlier and has been failing for an unknown time. It is empty
	// if there is no such step.
	Unknown string
}

// Watch keeps the latest Result. The zero value has none.
type Watch struct {
	latest    atomic.Pointer[Result]
	hasMemory atomic.Bool // some step of the connection test has worked, in this process or an earlier one

	// Only the goroutine of Run uses these fields.
	memory       memory
	store        func(lines []string) error
	failingSince map[stepID]time.Time
}

// Remember makes the Watch remember across restarts which steps of the connection test have worked. The argument stored has the
// lines that an earlier process saved, and the function store saves new lines in their place. Call Remember before Run.
func (w *Watch) Remember(stored []string, store func(lines []string) error) {
	w.memory, w.store = memoryOf(stored), store
	w.hasMemory.Store(len(w.memory.workedAt) > 0)
}

// Latest returns the latest result. It is empty until the first connection test has finished, and while the node has no broker.
func (w *Watch) Latest() Result {
	if r := w.latest.Load(); r != nil {
		return *r
	}
	return Result{}
}

// Await is like Latest, but if there is no result yet, it waits for a connection test to finish. If ctx ends first, the result
// says that the test has not finished.
func (w *Watch) Await(ctx context.Context) Result {
	for {
		if r := w.latest.Load(); r != nil {
			return *r
		}
		if wait.Sleep(ctx, 10*time.Millisecond) != nil {
			break
		}
	}
	if w.hasMemory.Load() {
		return Result{Unknown: "kcoord is still trying the addresses that clients get"}
	}
	return Result{NotVerified: []string{"The path of clients is not verified: kcoord has not tried it yet"}}
}

// Run repeats the connection test on the listeners until ctx ends. The function view returns false while the node has no broker.
// Run then tests nothing, because other checks report a missing broker.
func (w *Watch) Run(ctx context.Context, listeners []Listener, view func() (View, bool)) {
	if w.store == nil {
		w.Remember(nil, func([]string) error { return nil })
	}
	var entrances []*entrance
	for _, l := range listeners {
		entrances = append(entrances, &entrance{Listener: l, memory: &w.memory})
	}
	var tried View
	var nextAt, learnAt time.Time
	for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; pause = viewInterval {
		v, hasBroker := view()
		if !hasBroker {
			w.latest.Store(nil)
			w.failingSince, nextAt = nil, time.Time{}
			continue
		}
		hasChanged := !reflect.DeepEqual(v, tried)
		if !hasChanged && time.Now().Before(nextAt) {
			continue
		}
		learns := !hasChanged && w.latest.Load() != nil && !time.Now().Before(learnAt) // learns adds tests of addresses that only a leader needs; they must not delay the first result, or the result after a change of the View
		steps := tryAll(ctx, entrances, v, learns)
		if after, stillHasBroker := view(); !stillHasBroker || after.Leader != v.Leader { // discard the results: they may mix answers from before and after the change of leader, or the loss of the broker
			continue
		}
		r := w.judge(steps, time.Now())
		w.latest.Store(r)
		w.save()
		tried, nextAt = v, time.Now().Add(interval)
		if hasChanged || r.Unknown != "" {
			nextAt = time.Now().Add(followUp)
		}
		if hasChanged {
			learnAt = time.Time{}
		} else if learns {
			learnAt = time.Now().Add(learnInterval)
		}
	}
}

// save stores which steps of the connection test have worked, if a step has worked for the first time. If storing fails, the next
// round tries again.
func (w *Watch) save() {
	if w.memory.hasNews {
		w.hasMemory.Store(true)
		w.memory.hasNews = w.store(w.memory.lines()) != nil
	}
}

func tryAll(ctx context.Context, entrances []*entrance, v View, learns bool) []step {
	steps := make([][]step, len(entrances))
	var running sync.WaitGroup
	for i, e := range entrances {
		if v.Skipped == "" || e.Name != v.Skipped {
			running.Go(func() { steps[i] = e.try(ctx, v, learns) })
		}
	}
	running.Wait()
	return slices.Concat(steps...)
}

// judge decides which failed steps of a connection test count as faults. The package comment gives the rule.
func (w *Watch) judge(steps []step, now time.Time) *Result {
	r := &Result{}
	failingSince := map[stepID]time.Time{}
	for _, s := range merge(steps) {
		if s.isOwn && r.Own == "" {
			r.Own = Found
		}
		if s.failure == "" {
			w.memory.note(s.stepID, now)
			continue
		}
		if s.isLearning {
			continue
		}
		ids, since := []stepID{s.stepID}, now
		if s.isUnanswered { // also track the failure by address alone, because s.goal may name the leader, which changes with an election
			ids = s.ids()
		}
		for _, id := range ids {
			if at, wasFailing := w.failingSince[id]; wasFailing && at.Before(since) {
				since = at
			}
		}
		for _, id := range ids {
			failingSince[id] = since
		}
		last, hasWorked := w.memory.lastWorked(ids...)
		r.addFailure(s, hasWorked, last, since, now)
	}
	w.failingSince = failingSince
	r.Own = cmp.Or(r.Own, w.Latest().Own) // if this node's addresses were not tested, keep their last verdict: a listener at its connection limit is no reason to change the leader
	return r
}

// merge removes duplicate steps of the connection test, which have the same stepID. It keeps the first of them.
func merge(steps []step) (merged []step) {
	for _, s := range steps {
		if i := slices.IndexFunc(merged, func(other step) bool { return other.stepID == s.stepID }); i >= 0 {
			merged[i].isNeeded = merged[i].isNeeded || s.isNeeded
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}

// addFailure adds a failed step of the connection test to the result. The argument since is when the step began to fail. The
// argument last is when the step last worked, or zero if it has not worked since this process started.
func (r *Result) addFailure(s step, hasWorked bool, last, since, now time.Time) {
	switch {
	case s.isWrong && last.IsZero(), hasWorked && now.Sub(since) >= Patience:
		r.addFault(s)
	case !hasWorked, s.awaitsElection && last.IsZero():
		r.addNotVerified(s)
	case last.IsZero(), s.isUnanswered && since.Sub(last) > Patience:
		r.doubtOwn(s)
		r.Unknown = cmp.Or(r.Unknown, "clients may not reach "+s.goal+": "+s.failure)
	}
}

func (r *Result) doubtOwn(s step) {
	if s.isOwn && r.Own == Found {
		r.Own = Unverified
	}
}

func (r *Result) addFault(s step) {
	if s.isOwn {
		r.Own = Lost
	}
	text := "Clients cannot reach " + s.goal + ": " + s.failure
	if s.isBypass {
		text = "Clients bypass kcoord: " + s.failure
	}
	r.Faults = append(r.Faults, Fault{Text: text, IsSevere: s.isNeeded, IsUnanswered: s.isUnanswered, IsBypass: s.isBypass})
}

func (r *Result) addNotVerified(s step) {
	r.doubtOwn(s)
	r.NotVerified = append(r.NotVerified, "The path of clients to "+s.goal+" is not verified: "+s.failure+". If clients fail, check this first")
}
