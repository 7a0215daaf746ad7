package quorum

import "github.com/kcoord/kcoord/internal/diskspace"

// majoritySpace returns the lowest level of disk usage such that a majority of the voters is at or below it. A voter that does
// not answer counts as having the same level as the fullest voter that does. So a silent voter never lowers the result, and never
// raises it above the fullest known disk.
func (l *leadership) majoritySpace() diskspace.Level {
	r := l.replica
	var fullest diskspace.Level
	needed := -r.members.majority(func(id uint64) instant {
		level := r.o.Space.Usage().Level
		if f := l.followers[id]; id != r.id {
			if f == nil || !r.isRecent(max(f.trackedAt, f.heardAt), 2*r.o.FetchTimeout) {
				return -instant(diskspace.Never)
			}
			level = f.space
			if level == diskspace.Exhausted { // a follower at this level stores no entries, so it is like a leader at Blocked
				level = diskspace.Blocked
			}
		}
		fullest = max(fullest, level)
		return -instant(level)
	})
	return min(diskspace.Level(needed), fullest)
}

// lacksSpace reports whether a node's disk is full although a majority of the voters has free space. The quorum must not depend
// on such a node, for example as its leader.
func (l *leadership) lacksSpace(space diskspace.Level) bool {
	return space >= diskspace.Full && l.majoritySpace() < diskspace.Full
}

// hasRoomForEntries reports whether this follower has the disk space to store new entries. The follower keeps most of its
// reserved disk space free as long as the other nodes can commit without this follower. Once the leader refuses offset commits
// for lack of space, the follower uses more of the reserve, until its disk reaches the level Exhausted. The leader then writes
// few entries, and they include the deletions that free space.
func (r *Replica) hasRoomForEntries() bool {
	own := r.o.Space.Usage().Level
	return own < diskspace.Scarce || own < diskspace.Exhausted && r.following.space >= diskspace.Full
}
