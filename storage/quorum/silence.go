package quorum

import "time"

// Raft's messages wait for the CPU together with the clients' requests. If a busy leader lost its place, all clients would connect
// again, and the next leader would be busier still. So a leader waits longer for a follower whose responses have been slow,
// and a follower waits longer for a leader whose messages have been late. The lease does not depend on this.

const (
	// delayFactor leaves room for a delay that grows quickly.
	delayFactor = 8
	// delayMemory is how long a delay counts.
	delayMemory = 10 * time.Second
	// maxSilence keeps a raised FetchTimeout from being multiplied.
	maxSilence = 3 * time.Second
)

// seenDelay is a delay, and the time at which it ended.
type seenDelay struct {
	length time.Duration
	at     instant
}

// longestDelay is the longest of some recent delays.
type longestDelay struct {
	seenDelay
	// next takes its place after delayMemory, so that one timely message does not end the patience of a lasting overload.
	// It is the longest delay in the second half of that time.
	next seenDelay
}

// observe ignores a delay whose beginning is zero, which means unknown.
func (d *longestDelay) observe(began, now instant) {
	if began == 0 {
		return
	}
	if now-d.at > delayMemory {
		*d = longestDelay{seenDelay: d.next}
	}
	seen, age := seenDelay{length: now - began, at: now}, now-d.at
	switch {
	case seen.length >= d.length || age > delayMemory:
		*d = longestDelay{seenDelay: seen}
	case seen.length >= d.next.length && age > delayMemory/2:
		d.next = seen
	}
}

func (r *Replica) patienceAfter(delay time.Duration) time.Duration {
	return min(delayFactor*delay, r.o.StallTimeout, maxSilence)
}

// silentAt returns when a follower counts as silent, unless it answers again.
func (r *Replica) silentAt(f *follower) instant {
	return max(f.trackedAt, f.heardAt) + max(r.o.FetchTimeout*3/2, r.patienceAfter(f.roundTrip.length))
}

// awaitsSlowLeader reports whether a follower postpones a campaign or a vote that has been due since some time. The pause of a
// failover counts as a delay, because all clients reconnect after it. A leader whose process has ended has no connection, and gets
// no extra time.
func (r *Replica) awaitsSlowLeader(due instant) bool {
	f := &r.following
	if p := r.peers[r.raft.BasicStatus().Lead]; p == nil || p.incoming == nil {
		return false
	}
	extra := r.patienceAfter(f.pause.length-r.o.heartbeat()) - r.o.FetchTimeout
	return r.now() < due+extra
}

func (r *Replica) resignWithoutMajority() {
	if l := r.leading; l != nil && r.now() > l.majoritySilentAt {
		r.resign("a majority of the voters has not answered")
	}
}
