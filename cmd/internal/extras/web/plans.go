package web

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/panics"
)

const (
	maxPlans = 32
	// planWait is how long a view waits for a plan before it shows the progress.
	planWait = 200 * time.Millisecond
	// planBackoff is the time after which a failed plan is tried again.
	planBackoff = 10 * time.Second
	// While a page stays open, its plan is computed again and again. The pause in between is pauseFactor times as long as the
	// last computation took.
	pauseFactor = 10
	// planGrace is extra time during which a view may show the previous plan while the next one is computed. See isRecent, which
	// counts from the time when the next plan is due.
	planGrace = 10 * time.Second
)

// plans computes downgrade plans in the background, and keeps the latest ones for the views that are open. A plan reads all
// records, so only one runs at a time.
type plans struct {
	closed context.Context // is canceled by Page.Close
	cancel context.CancelFunc

	mu      sync.Mutex
	byKey   map[planKey]*planState
	running chan struct{} // closed when the running plan ends; nil if none runs
}

type planKey struct {
	to    string
	epoch int64 // the epoch of the finalized version
}

// planState holds a plan, its progress or its error. The zero value means that the plan waits until another plan has finished.
type planState struct {
	Began    time.Time
	Progress *adminpb.PlanProgress
	Result   *adminpb.DowngradePlan
	Error    string

	took    time.Duration // set when the plan ends
	earlier *planState    // the previous plan, kept while this one is being computed; may be nil
}

func (s *planState) isRunning() bool { return s.Result == nil && s.Error == "" }

// nextDue returns the earliest time at which a finished plan may be computed again.
func (s *planState) nextDue() time.Time {
	if s.Error != "" {
		return s.Began.Add(s.took + planBackoff)
	}
	return s.Began.Add((1 + pauseFactor) * s.took)
}

// isRecent reports whether a finished plan is new enough to stay on the page while its replacement is computed.
func (s *planState) isRecent() bool {
	return s != nil && s.Result != nil && time.Since(s.nextDue()) < 2*s.took+planGrace
}

func newPlans() *plans {
	p := &plans{byKey: map[planKey]*planState{}}
	p.closed, p.cancel = context.WithCancel(context.Background())
	return p
}

// get returns the state of a plan. If necessary, it starts to compute the plan, with the credentials of ctx. If a visitor has
// just opened the page (isNewVisit), get discards a finished plan, because the records may have changed since.
func (p *plans) get(ctx context.Context, client adminpb.VersionsClient, key planKey, isNewVisit bool) planState {
	p.mu.Lock()
	defer p.mu.Unlock()
	state := p.byKey[key]
	switch {
	case state == nil, !isNewVisit:
	case state.isRunning():
		state.earlier = nil
	default:
		delete(p.byKey, key)
		state = nil
	}
	isDue := state == nil || !state.isRunning() && !time.Now().Before(state.nextDue())
	switch {
	case isDue && p.running == nil:
		earlier := state
		state = p.start(ctx, client, key)
		state.earlier = earlier
	case isDue && !state.isRecent():
		return planState{}
	}
	if state.isRunning() {
		running := p.running
		p.mu.Unlock()
		select {
		case <-running:
		case <-time.After(planWait):
		}
		p.mu.Lock()
	}
	if state.earlier.isRecent() {
		return *state.earlier
	}
	return *state
}

// start starts a plan, and evicts the oldest one if necessary. The caller holds p.mu.
func (p *plans) start(ctx context.Context, client adminpb.VersionsClient, key planKey) *planState {
	if len(p.byKey) >= maxPlans {
		delete(p.byKey, slices.MinFunc(slices.Collect(maps.Keys(p.byKey)), func(a, b planKey) int { return p.byKey[a].Began.Compare(p.byKey[b].Began) }))
	}
	state := &planState{Began: time.Now()}
	p.byKey[key], p.running = state, make(chan struct{})
	go func() {
		ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		defer cancel()
		defer context.AfterFunc(p.closed, cancel)()
		var plan *adminpb.DowngradePlan
		err := panics.Try(func() (err error) {
			plan, err = p.compute(ctx, client, key.to, state)
			return err
		})
		p.mu.Lock()
		defer p.mu.Unlock()
		state.Result, state.Error = plan, status.Convert(err).Message()
		state.took, state.earlier = time.Since(state.Began), nil
		close(p.running)
		p.running = nil
	}()
	return state
}

func (p *plans) compute(ctx context.Context, client adminpb.VersionsClient, to string, state *planState) (*adminpb.DowngradePlan, error) {
	stream, err := client.PlanDowngrade(ctx, &adminpb.PlanDowngradeRequest{To: to})
	if err != nil {
		return nil, err
	}
	for {
		resp, err := stream.Recv()
		if err != nil || resp.GetPlan() != nil {
			return resp.GetPlan(), err
		}
		p.mu.Lock()
		state.Progress = resp.GetProgress()
		p.mu.Unlock()
	}
}
