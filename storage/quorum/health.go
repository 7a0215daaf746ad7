package quorum

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/diskspace"
)

const (
	// maxClockOffset is the difference between two wall clocks above which the leader warns.
	maxClockOffset = time.Second
	healthInterval = time.Second
)

// Health describes the problems that a member can have while it still answers the leader.
type Health struct {
	// Stalled means that a write has taken longer than Options.StallTimeout, and has not finished.
	Stalled bool
	// ClockOffset is how far the member's wall clock is ahead of the leader's.
	ClockOffset time.Duration
	HasClock    bool
	// Differences are sorted by setting.
	Differences []Difference

	space diskspace.Level
}

// Difference is a setting that has one value on a member and another on the leader. The settings come from Options.SettingsOf.
type Difference struct{ Setting, Value, LeaderValue string }

// IsFull reports whether the member's disk has no space for commits.
func (h Health) IsFull() bool { return h.space >= diskspace.Full }

// Warnings returns one sentence for each problem.
func (h Health) Warnings() (all []string) {
	if h.Stalled && h.space < diskspace.Exhausted { // on an exhausted disk, the write just waits for space
		all = append(all, "its disk is stalled: check the disk")
	}
	if h.IsFull() {
		all = append(all, "its disk is full: free some space there")
	} else if h.space >= diskspace.Low {
		all = append(all, "its disk is nearly full: free some space there")
	}
	if h.ClockOffset.Abs() > maxClockOffset {
		direction := "ahead of"
		if h.ClockOffset < 0 {
			direction = "behind"
		}
		all = append(all, fmt.Sprintf("its clock is %s %s the leader's: synchronize the clocks", h.ClockOffset.Abs().Round(time.Second), direction))
	}
	for _, d := range h.Differences {
		all = append(all, fmt.Sprintf("its %s is %s, but the leader's is %s: set the same value on all nodes", d.Setting, d.Value, d.LeaderValue))
	}
	return all
}

// clockOffset estimates how far a follower's wall clock is ahead of the leader's, from the time in a heartbeat response. The
// follower has read its clock at an unknown moment of the round trip, so a range of offsets is possible. clockOffset returns the
// one closest to zero, so that a network delay never looks like an offset.
func (r *Replica) clockOffset(n *note) time.Duration {
	lowest := time.UnixMicro(int64(n.clock)).Sub(r.o.wallClock())
	roundTrip := r.now() - instant(n.stamp)
	return max(lowest, min(0, lowest+roundTrip))
}

// differences returns the settings in which a member differs from the leader. It leaves out those that only one of the two
// reports.
func (r *Replica) differences(m, leader Member) (all []Difference) {
	values, leaderValues := r.o.SettingsOf(m), r.o.SettingsOf(leader)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if want, ok := leaderValues[name]; ok && want != values[name] {
			all = append(all, Difference{name, values[name], want})
		}
	}
	return all
}

// healthOf returns the leader's view of a member.
func (r *Replica) healthOf(id uint64, m Member) Health {
	if id == r.id {
		return Health{Stalled: r.isStalled(), HasClock: true, space: r.o.Space.Usage().Level}
	}
	var h Health
	f := r.leading.followers[id]
	isRunning := f != nil && r.isRecent(f.heardAt, r.o.RequestTimeout)
	if isRunning {
		h = Health{Stalled: f.flags&flagStalled != 0, ClockOffset: f.clockOffset, HasClock: f.hasClock, space: f.space}
	}
	if isRunning || r.members.hasVote(id) {
		h.Differences = r.differences(m, r.self)
	}
	return h
}

// healthLoop periodically logs warnings. The leader logs the problems of all members. A follower logs only the settings in which
// it differs from the leader.
func (r *Replica) healthLoop() {
	report := func(m Member, h Health) {
		for _, warning := range h.Warnings() {
			r.warn(fmt.Sprintf("node %d needs attention", m.Node), errors.New(warning))
		}
	}
	for ticks := time.Tick(healthInterval); wait(r.ctx, ticks); {
		r.mu.Lock()
		if r.leading != nil {
			for id, m := range r.members.Members {
				report(m, r.healthOf(id, m))
			}
		} else if leader, _, ok := r.Leader(); ok {
			report(r.self, Health{Differences: r.differences(r.self, leader)})
		}
		r.mu.Unlock()
	}
}
