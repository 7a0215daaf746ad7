package quorum

import (
	"slices"
	"time"
)

// Some defects follow the leadership, because the clients cause them. Each handover then makes all clients reconnect, and
// cures nothing. So the quorum counts its handovers. After as many as it has voters, a leader bears their defects for a pause.

const (
	// calmTime is how long a leader must be without a defect to end a streak.
	calmTime = time.Minute
	// firstPause doubles with each further handover, up to maxDoublings times.
	firstPause   = 3 * time.Minute
	maxDoublings = 5
)

// streak describes the handovers since a leader was last calm, including the failed ones. Heartbeats carry it to the next leader.
type streak struct {
	handovers uint64
	defects   uint64 // a set of defect.bit
}

func (s streak) has(d *defect) bool { return s.defects&d.bit != 0 }

func (r *Replica) extendStreak(d *defect) {
	e := &r.election
	e.streak, e.hasYielded = streak{e.streak.handovers + 1, e.streak.defects | d.bit}, true
}

func (r *Replica) setStreak(s streak) {
	e := &r.election
	e.streak, e.hasYielded = s, e.hasYielded && s.handovers > 0
}

func (r *Replica) endStreakIfCalm(l *leadership) {
	if r.now()-max(l.electedAt, l.unfitAt) > calmTime {
		r.setStreak(streak{})
	}
}

// isPaused reports whether the leader stays in spite of a defect. A write that hangs ends the pause, because such a leader serves no client.
func (r *Replica) isPaused(l *leadership, d *defect) bool {
	s, voters := r.election.streak, uint64(len(r.members.Voters))
	if !s.has(d) || s.handovers < voters || r.busyTime() > calmTime {
		return false
	}
	return r.now()-l.electedAt < firstPause<<min(s.handovers-voters, maxDoublings)
}

// hasUntriedRival reports whether a follower has had its turn in this streak, and another one that is as fit has not.
func (r *Replica) hasUntriedRival(l *leadership, id uint64, d *defect) bool {
	if !r.election.streak.has(d) || l.followers[id].flags&flagHasYielded == 0 {
		return false
	}
	return slices.ContainsFunc(r.members.Voters, func(rival uint64) bool {
		f := l.followers[rival]
		return r.canTakeOver(l, rival) && f.flags&flagHasYielded == 0 && r.keepsUp(f) &&
			r.ownFitness(l).defectBeside(r.fitnessOf(l, rival)) == d && r.isFittest(l, rival)
	})
}
