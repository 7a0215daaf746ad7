package coordinator

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// unservedFor is how long a group or transactional id stays in the result of Node.Unserved after its client was refused. It
	// is long, because a refused client may exit, and then does not repeat its request.
	unservedFor = 10 * time.Minute
	maxUnserved = 100
)

// unserved remembers the groups or transactional ids whose clients were refused, because the finalized metadata.version or
// feature levels do not support their protocol. The zero value is empty.
type unserved struct {
	mu     sync.Mutex
	latest map[string]time.Time
}

func (u *unserved) add(name string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.latest == nil {
		u.latest = map[string]time.Time{}
	}
	u.expire()
	if _, has := u.latest[name]; has || len(u.latest) < maxUnserved {
		u.latest[strings.Clone(name)] = time.Now()
	}
}

func (u *unserved) remove(name string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.latest, name)
}

// names returns the sorted names of the groups or transactional ids whose clients were refused. The caller sets isServed if
// kcoord supports the refused protocol again. The method then clears the list.
func (u *unserved) names(isServed bool) []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	if isServed {
		clear(u.latest)
	}
	u.expire()
	return slices.Sorted(maps.Keys(u.latest))
}

func (u *unserved) expire() {
	maps.DeleteFunc(u.latest, func(_ string, at time.Time) bool { return time.Since(at) >= unservedFor })
}
