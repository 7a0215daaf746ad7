package quorum

import (
	"slices"
	"time"
)

// A defect is a reason to prefer another node as the leader, such as a slow disk. Some defects appear on whichever node leads,
// because the clients' load causes them. A handover then makes all clients reconnect, and fixes nothing. So the quorum counts its
// handovers for each defect. When the count reaches the number of voters, handovers for that defect pause.

const (
	// calmTime is how long a leader must be free of a defect before it resets the count of handovers for that defect.
	calmTime = time.Minute
	// firstPause is the first pause between handovers for one defect. It doubles with each further handover, up to maxDoublings
	// times.
	firstPause   = 3 * time.Minute
	maxDoublings = 5

	countBits  = 4
	maxCount   = 1<<countBits - 1
	maxDefects = 64 / countBits
)

// streak counts the recent attempts to hand over the leadership, including the failed ones. It has a separate counter for each
// defect (a reason to prefer another leader), and each counter takes countBits bits. The leader sends the counts in its
// heartbeats, so that the next leader knows them.
type streak uint64

func (s streak) count(d *defect) int { return int(s >> (countBits * d.index) & maxCount) }

func (r *Replica) extendStreak(d *defect) {
	e := &r.election
	if e.streak.count(d) < maxCount {
		e.streak += 1 << (countBits * d.index)
	}
	e.hasYielded = true
}

func (r *Replica) setStreak(s streak) {
	e := &r.election
	e.streak, e.hasYielded = s, e.hasYielded && s != 0
}

// forgetCalmDefects resets the count of handovers for each defect (a reason to prefer another leader) that has been absent for
// calmTime. A high count pauses the handovers for its defect. If the counts were only reset together, one lasting defect would
// keep them all high. The leader could then not hand over for a later, more serious defect.
func (l *leadership) forgetCalmDefects() {
	r := l.replica
	for index, unfitAt := range l.unfitAt {
		if r.now()-max(l.electedAt, unfitAt) > calmTime {
			r.setStreak(r.election.streak &^ (maxCount << (countBits * index)))
		}
	}
}

// isPaused reports whether handovers for a defect (a reason to prefer another leader) are paused, because too many recent ones
// have not helped. This node then remains the leader in spite of the defect. The pause ends if one of this node's disk writes
// hangs, because the node can then serve no client.
func (l *leadership) isPaused(d *defect) bool {
	r := l.replica
	further := r.election.streak.count(d) - min(len(r.members.Voters), maxCount-maxDoublings)
	return further >= 0 && r.busyTime() <= calmTime && r.now()-l.electedAt < firstPause<<min(further, maxDoublings)
}

// hasUntriedRival reports whether the leader should skip the given follower when it chooses a successor. The result is true if
// this follower has recently led and handed over, while an equally fit follower has not done so.
func (l *leadership) hasUntriedRival(id uint64, d *defect) bool {
	r := l.replica
	if r.election.streak.count(d) == 0 || l.followers[id].flags&flagHasYielded == 0 {
		return false
	}
	return slices.ContainsFunc(r.members.Voters, func(rival uint64) bool {
		f := l.followers[rival]
		return l.canTakeOver(rival) && f.flags&flagHasYielded == 0 && r.keepsUp(f) &&
			l.ownFitness().defectBeside(l.fitnessOf(rival)) == d && l.isFittest(rival)
	})
}
