package quorum

import "time"

// Raft's messages compete for the CPU with the clients' requests. If a busy leader were deposed, all clients would connect again,
// and the next leader would be busier still. So a leader waits longer for a follower whose responses have been slow, and a
// follower waits longer for a leader whose messages have been late. The lease does not depend on this.

const (
	// delayFactor sets how long a node waits for a slow peer: this many times the longest recent delay. The factor leaves room
	// for a delay that grows quickly.
	delayFactor = 8
	// delayMemory is how long a node remembers a delay.
	delayMemory = 10 * time.Second
	// maxSilence caps the extended wait for a slow peer (see delayFactor). Without the cap, a node whose FetchTimeout is already
	// high could wait several times that long.
	maxSilence = 3 * time.Second
)

// seenDelay is a delay, and the time at which it ended.
type seenDelay struct {
	length time.Duration
	at     instant
}

// longestDelay tracks the longest delay that was observed recently.
type longestDelay struct {
	seenDelay
	// next replaces the longest delay once that is older than delayMemory. It is the longest delay that was observed in the
	// second half of that period. Without next, the longest delay would be replaced by whichever delay is observed first. One
	// timely message could then shorten the timeouts during a lasting overload.
	next seenDelay
}

// observe records a delay that lasted from began until now. It does nothing if began is zero, which means unknown.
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

// awaitsSlowLeader reports whether a follower should postpone its campaign or its vote, because the leader has been slow lately.
// The argument due is when the campaign or vote became due.
//
// The gap in messages during a failover also counts as slowness, because the new leader is then busy with all the clients that
// reconnect. The leader gets no extra time if its connection is closed, for example because its process has ended.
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
