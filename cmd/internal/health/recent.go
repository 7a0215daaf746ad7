package health

import (
	"context"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/panics"
)

// A status is reused for reuseFactor times the time it took to read, but at least for Recent.MinReuse and at most for maxReuse.
const (
	reuseFactor = 10
	maxReuse    = 10 * time.Second
)

// Recent shares a status between callers that ask again and again.
type Recent struct {
	Reader   Reader
	MinReuse time.Duration
	// Problem returns the current problem of the node. A status with another problem is not reused. Problem may be nil.
	Problem func() string

	mu       sync.Mutex
	latest   *reading
	previous *adminpb.DescribeStatusResponse // the status that was read before r.latest began
}

// reading is one call of Reader.Read. The other fields are set when done is closed.
type reading struct {
	done    chan struct{}
	status  *adminpb.DescribeStatusResponse
	err     error
	expires time.Time
}

// Get returns a status that the caller must not change. If ctx ends before the status is ready, the read continues in the
// background for the next caller.
func (r *Recent) Get(ctx context.Context) (*adminpb.DescribeStatusResponse, error) {
	current := r.current()
	select {
	case <-current.done:
		return current.status, current.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// GetOrPrevious is like Get, but returns the previous status if ctx ends first. It returns nil if there is no status.
func (r *Recent) GetOrPrevious(ctx context.Context) *adminpb.DescribeStatusResponse {
	if status, err := r.Get(ctx); err == nil || ctx.Err() == nil {
		return status
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.previous
}

func (r *Recent) current() *reading {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest != nil && r.latest.hasExpired(r.Problem) {
		r.previous, r.latest = r.latest.status, nil
	}
	if r.latest == nil {
		r.latest = &reading{done: make(chan struct{})}
		go r.read(r.latest)
	}
	return r.latest
}

func (r *Recent) read(into *reading) {
	defer close(into.done)
	began := time.Now()
	into.err = panics.Try(func() (err error) {
		into.status, err = r.Reader.Read(context.Background()) // each of its calls has a time limit
		return err
	})
	into.expires = time.Now().Add(max(r.MinReuse, min(reuseFactor*time.Since(began), maxReuse)))
}

func (r *reading) hasExpired(problem func() string) bool {
	select {
	case <-r.done:
		return !time.Now().Before(r.expires) || problem != nil && problem() != r.status.GetNode().GetCondition().GetProblem()
	default:
		return false
	}
}
