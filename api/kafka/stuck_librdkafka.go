package kafka

import (
	"strings"
	"time"
)

// When a gateway of a quorum stops, its brokers keep their ids and get other addresses. librdkafka ignores a new address of its
// coordinator while the id stays the same. Its consumer keeps connecting to the old one, and repeats FindCoordinator every
// second. One COORDINATOR_NOT_AVAILABLE makes it forget that address.

const (
	// stuckDelay is how long a client must repeat its lookup. A healthy consumer also repeats it while it connects.
	stuckDelay = 1500 * time.Millisecond
	// maxLookupGap ends a series of lookups. A client spreads them over its connections, and a producer repeats its lookup only
	// after a failed connect, which can take 30 s. A healthy consumer repeats it every ten minutes.
	maxLookupGap = 5 * time.Minute
)

// lookupSeries is a connection's latest lookups with the same key and the same answer.
type lookupSeries struct {
	key           string
	answer        nodeAddress
	since, latest time.Time
	delay         time.Duration // doubles with each refusal, so that a slow client can still connect
}

// add records a lookup, and reports whether to refuse it.
func (s *lookupSeries) add(now time.Time, key string, answer nodeAddress) (refuse bool) {
	if key != s.key || answer != s.answer || now.Sub(s.latest) > maxLookupGap {
		*s = lookupSeries{key: key, answer: answer, since: now, delay: stuckDelay}
	}
	s.latest = now
	if now.Sub(s.since) < s.delay {
		return false
	}
	s.since = now
	s.delay *= 2
	return true
}

// mayUseOldAddress reports whether the client seems unable to reach the broker that coordinates its key.
func (c *conn) mayUseOldAddress(f foundCoordinator) bool {
	if !c.isLibrdkafka || c.srv.o.Quorum == nil || c.port.listener.Gateway == nil || f.ErrorCode != 0 {
		return false
	}
	return c.lookups.add(time.Now(), strings.Clone(f.Key), nodeAddress{f.NodeID, f.Host, f.Port})
}
