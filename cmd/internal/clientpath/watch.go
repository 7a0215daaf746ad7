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
	// viewInterval is how often a node looks for a change of its View, which starts a round at once.
	viewInterval = 100 * time.Millisecond
	// followUp replaces interval after such a round, because other nodes may notice the change later.
	followUp = time.Second
	// Patience is how long a step that has worked may fail. Kafka needs nine seconds to replace a dead broker.
	Patience = 15 * time.Second
)

// Verdict tells whether the addresses that clients get for a node lead to it. It is empty until the node has tried them.
// The nodes of a quorum share it, so its values must not change.
type Verdict string

// Verdicts, from the best to the worst.
const (
	Found      Verdict = "found"
	Unverified Verdict = "unverified"
	Lost       Verdict = "lost"
)

// Fault is a step that fails for clients.
type Fault struct {
	Text         string // a sentence without its period
	IsSevere     bool   // clients need the step now, and not only if this node leads
	IsUnanswered bool   // a connection has got no answer at all
}

// Result is the result of a round.
type Result struct {
	Faults      []Fault
	NotVerified []string // without their last periods
	Own         Verdict
}

// Watch keeps the latest Result. The zero value has none.
type Watch struct {
	latest atomic.Pointer[Result]

	// Only the goroutine of Run uses these fields.
	hasWorked    map[stepID]bool
	failingSince map[stepID]time.Time
}

// Latest returns the latest result. It is empty before the first round, and while the node has no broker.
func (w *Watch) Latest() Result {
	if r := w.latest.Load(); r != nil {
		return *r
	}
	return Result{}
}

// Await is like Latest, but waits for a round if there is no result. It returns false if ctx ends first.
func (w *Watch) Await(ctx context.Context) (Result, bool) {
	for {
		if r := w.latest.Load(); r != nil {
			return *r, true
		}
		if wait.Sleep(ctx, 10*time.Millisecond) != nil {
			return Result{}, false
		}
	}
}

// Run tries the listeners until ctx ends. The function view returns false while the node has no broker. That is reported elsewhere.
func (w *Watch) Run(ctx context.Context, listeners []Listener, view func() (View, bool)) {
	w.hasWorked = map[stepID]bool{}
	var entrances []*entrance
	for _, l := range listeners {
		entrances = append(entrances, &entrance{Listener: l})
	}
	var tried View
	var nextAt time.Time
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
		steps := tryAll(ctx, entrances, v)
		if after, stillHasBroker := view(); !stillHasBroker || after.Leader != v.Leader { // the answers may be from both sides of the change
			continue
		}
		w.latest.Store(w.judge(steps, time.Now()))
		tried, nextAt = v, time.Now().Add(interval)
		if hasChanged {
			nextAt = time.Now().Add(followUp)
		}
	}
}

func tryAll(ctx context.Context, entrances []*entrance, v View) []step {
	steps := make([][]step, len(entrances))
	var running sync.WaitGroup
	for i, e := range entrances {
		running.Go(func() { steps[i] = e.try(ctx, v) })
	}
	running.Wait()
	return slices.Concat(steps...)
}

// judge applies the package's rule to the steps of a round.
func (w *Watch) judge(steps []step, now time.Time) *Result {
	r := &Result{}
	failingSince := map[stepID]time.Time{}
	for _, s := range merge(steps) {
		if s.isOwn && r.Own == "" {
			r.Own = Found
		}
		if s.failure == "" {
			w.hasWorked[s.stepID] = true
			continue
		}
		since, wasFailing := w.failingSince[s.stepID]
		if !wasFailing {
			since = now
		}
		failingSince[s.stepID] = since
		switch hasWorked := w.hasWorked[s.stepID]; {
		case hasWorked && now.Sub(since) < Patience:
		case hasWorked || s.isWrong:
			r.addFault(s)
		default:
			r.addNotVerified(s)
		}
	}
	w.failingSince = failingSince
	r.Own = cmp.Or(r.Own, w.Latest().Own) // a full listener keeps the node from trying, and is no reason to hand over
	return r
}

// merge keeps the first of the steps that go to the same address for the same goal.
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

func (r *Result) addFault(s step) {
	if s.isOwn {
		r.Own = Lost
	}
	text := "Clients cannot reach " + s.goal + ": " + s.failure
	if s.isBypass {
		text = "Clients bypass kcoord: " + s.failure
	}
	r.Faults = append(r.Faults, Fault{Text: text, IsSevere: s.isNeeded, IsUnanswered: s.isUnanswered})
}

func (r *Result) addNotVerified(s step) {
	if s.isOwn && r.Own == Found {
		r.Own = Unverified
	}
	r.NotVerified = append(r.NotVerified, "The path of clients to "+s.goal+" is not verified: "+s.failure+". If clients fail, check this first")
}
