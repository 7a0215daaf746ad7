package quorum

import "time"

// Raft's messages wait for the CPU together with the clients' requests. If a busy leader resigned, all clients would connect
// again, and the next leader would be busier still. So a leader waits longer for a follower whose responses have been slow.
// The lease does not depend on this.

const (
	// roundTripFactor leaves room for a delay that grows quickly.
	roundTripFactor = 8
	// roundTripMemory is how long a slow response counts.
	roundTripMemory = 10 * time.Second
)

// slowestRoundTrip is the longest recent time from a heartbeat to its response.
type slowestRoundTrip struct {
	length time.Duration
	at     instant
}

func (s *slowestRoundTrip) observe(sent, now instant) {
	if length := now - sent; sent != 0 && (length >= s.length || now-s.at > roundTripMemory) {
		s.length, s.at = length, now
	}
}

// silentAt returns when a follower counts as silent, unless it answers again.
func (r *Replica) silentAt(f *follower) instant {
	patience := max(r.o.FetchTimeout*3/2, min(roundTripFactor*f.roundTrip.length, r.o.StallTimeout))
	return max(f.trackedAt, f.heardAt) + patience
}

func (r *Replica) resignWithoutMajority() {
	if l := r.leading; l != nil && r.now() > l.majoritySilentAt {
		r.resign("a majority of the voters has not answered")
	}
}
