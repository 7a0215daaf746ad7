package moves

import (
	"errors"
	"maps"
	"strings"
	"sync"
	"time"
)

const (
	// retryAfter is the pause between a failed attempt of a pending move and the next attempt. Without it, the move would slow
	// down each transaction.
	retryAfter = 10 * time.Second
	// clientRetry is the time within which a producer is expected to retry a failed request. A later request counts as a new one,
	// not as a retry.
	clientRetry = time.Minute
)

// failure describes the latest failed attempt of a move that is still pending.
type failure struct {
	at     time.Time
	reason string
	// interrupted is when the producer got an error because an attempt to move its id was interrupted. It is zero once the
	// producer has repeated its request.
	interrupted time.Time
}

// failures remembers, in memory only, why pending moves have failed. After a restart, the next attempt finds the reason again.
type failures struct {
	mu   sync.Mutex
	byID map[string]failure
}

func (f *failures) add(id string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	latest := failure{time.Now(), err.Error(), f.byID[id].interrupted}
	if errors.Is(err, errInterrupted) {
		latest.interrupted = latest.at
	}
	if f.byID == nil {
		f.byID = map[string]failure{}
	}
	f.byID[strings.Clone(id)] = latest
}

// allowsAttempt notes a producer's request, and reports whether this request may trigger an attempt to move the transactional id.
func (f *failures) allowsAttempt(id string, isStart bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	latest := f.byID[id]
	if time.Since(latest.interrupted) < clientRetry {
		// The producer is repeating a request that got an error during the previous attempt to move. If each retry began another
		// slow attempt, the producer would never get its response.
		f.byID[strings.Clone(id)] = failure{at: time.Now(), reason: latest.reason}
		return false
	}
	return isStart || time.Since(latest.at) >= retryAfter // a starting producer need not wait for retryAfter, because its start may be the only chance to move the id
}

// reason returns why the latest attempt to move an id has failed, or "" if none has.
func (f *failures) reason(id string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.byID[id].reason
}

func (f *failures) forget(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.byID, id)
}

func (f *failures) keep(isWaiting func(id string) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.byID, func(id string, _ failure) bool { return !isWaiting(id) })
}
