package coordinator

import (
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/wait"
)

// assignments is the queue of large assignments, which are computed outside the locks of the shards. A group has at most
// one assignment in the queue, so the groups in memory limit its length.
type assignments struct {
	mu      sync.Mutex
	groups  []string // in the order of their arrival
	byGroup map[string]group.Assign
	added   chan struct{}
	took    LoadTimes
}

// assignmentWorkers returns the number of workers, which leaves half of the processors free for requests. There are at least two
// workers, so that one slow group does not delay the assignments of the others.
func assignmentWorkers() int { return max(2, runtime.GOMAXPROCS(0)/2) }

// add queues an assignment. It supersedes an earlier one of the group that has not started.
func (q *assignments) add(a group.Assign) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, isQueued := q.byGroup[a.Group]; !isQueued {
		q.groups = append(q.groups, a.Group)
	}
	q.byGroup[a.Group] = a
	wait.Signal(q.added)
}

func (q *assignments) take() (a group.Assign, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.groups) == 0 {
		return a, false
	}
	a = q.byGroup[q.groups[0]]
	delete(q.byGroup, a.Group)
	if q.groups = slices.Delete(q.groups, 0, 1); len(q.groups) > 0 {
		wait.Signal(q.added)
	}
	return a, true
}

func (q *assignments) count(took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.took.add(took)
}

func (q *assignments) times() LoadTimes {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.took
}

// runAssignments is a worker. It ends when the node stops.
func (n *Node) runAssignments() {
	for {
		select {
		case <-n.assignments.added:
		case <-n.ctx.Done():
			return
		}
		if a, ok := n.assignments.take(); ok {
			n.assign(a)
		}
	}
}

// assign computes an assignment and sends it to its group. If that fails, the group asks again.
func (n *Node) assign(a group.Assign) {
	start := time.Now()
	assigned := a.Run()
	n.assignments.count(time.Since(start))
	n.Group(assigned, func(group.Response, error) {})
}
