package coordinator

import (
	"sync"
	"sync/atomic"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/wait"
)

// listeners holds the callers that wait for a change of a group's state or members. While there are none, the check after each
// call of the shard's state machine costs only one atomic load.
type listeners struct {
	count   atomic.Int32
	mu      sync.Mutex
	byGroup map[string]map[*listener]struct{}
}

// listener holds at most one signal. A slow receiver gets one signal for several changes, and does not block the shard.
type listener struct {
	changed chan struct{}
	last    group.Revision
}

// Watch returns a channel that gets a signal when a group's state or members may have changed since the last signal.
// The receiver then calls Node.Group to get the durable state. The caller must call stop.
func (n *Node) Watch(id string) (changed <-chan struct{}, stop func()) {
	w := &listener{changed: make(chan struct{}, 1)}
	ws := &n.watched[n.groups.Partition(id)]
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byGroup == nil {
		ws.byGroup = map[string]map[*listener]struct{}{}
	}
	if ws.byGroup[id] == nil {
		ws.byGroup[id] = map[*listener]struct{}{}
	}
	ws.byGroup[id][w] = struct{}{}
	ws.count.Add(1)
	return w.changed, func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		if _, there := ws.byGroup[id][w]; !there {
			return
		}
		delete(ws.byGroup[id], w)
		if len(ws.byGroup[id]) == 0 {
			delete(ws.byGroup, id)
		}
		ws.count.Add(-1)
	}
}

// stepped signals the listeners of the groups that have changed. A shard calls it under the shard's lock, after each call of its
// state machine m. If the shard has dropped its state machine, m is nil, and stepped signals all listeners.
func (ws *listeners) stepped(m *group.Machine) {
	if ws.count.Load() == 0 {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for id, all := range ws.byGroup {
		var now group.Revision
		if m != nil {
			now = m.Revision(id)
		}
		for w := range all {
			if m != nil && now == w.last {
				continue
			}
			w.last = now
			wait.Signal(w.changed)
		}
	}
}
