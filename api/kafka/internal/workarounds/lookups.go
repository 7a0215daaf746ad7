package workarounds

import (
	"hash/maphash"
	"time"
)

const (
	// stuckDelay is how long a client must keep repeating a coordinator lookup before it counts as stuck. A healthy consumer also
	// repeats the lookup while it connects.
	stuckDelay = 1500 * time.Millisecond
	// maxLookupGap is the longest pause after which a coordinator lookup still counts as a repetition of the previous one. It is
	// long because a client spreads its lookups over its connections. Also, a producer repeats its lookup only after a failed
	// connect, which can take 30 s. It is shorter than the ten minutes after which a healthy consumer repeats its lookup.
	maxLookupGap = 5 * time.Minute
)

// Lookup is a group or transactional id from a FindCoordinator request, with the coordinator that the response names.
type Lookup struct {
	Key  string
	Node int32
	Host string
	Port int32

	IsOfGroup bool
}

// lookupSeries is a connection's latest lookups with the same key and the same answer.
type lookupSeries struct {
	lookup        Lookup
	since, latest time.Time
	delay         time.Duration // doubles with each refusal, so that a slow client can still connect
}

// ShouldRefuseLookup reports whether to apply the workaround RefuseLookup to a FindCoordinator request. It is meant for a client
// that may be stuck at its coordinator's old address. The method retains the strings in l.
func (c *Conn) ShouldRefuseLookup(now time.Time, l Lookup) bool {
	if !c.MayBeLibrdkafka() {
		return false
	}
	// After a node has left, refuse even the first lookup for a transactional id. The check below waits for repeated lookups on
	// one connection. It would miss a stuck producer, because a producer's lookups are rare and go to different gateways.
	if ch := &c.server.changes; !l.IsOfGroup && ch.followsDeparture(now) && ch.markHelped(maphash.Comparable(idSeed, l)) {
		return c.server.use(RefuseLookup)
	}
	s := &c.lookups
	if l != s.lookup || now.Sub(s.latest) > maxLookupGap {
		*s = lookupSeries{lookup: l, since: now, delay: stuckDelay}
	}
	s.latest = now
	if now.Sub(s.since) < s.delay {
		return false
	}
	s.since = now
	s.delay *= 2
	return c.server.use(RefuseLookup)
}
