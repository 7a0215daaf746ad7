package quorum

import "github.com/kcoord/kcoord/internal/diskspace"

// majoritySpace returns the disk usage of the emptiest majority of the voters: the lowest level that a majority does not exceed.
// A voter that does not answer is assumed to be as full as the fullest voter that does. So a silent voter never improves the
// result, and never makes it worse than every known disk.
func (r *Replica) majoritySpace(l *leadership) diskspace.Level {
	var fullest diskspace.Level
	needed := -r.members.majority(func(id uint64) instant {
		level := r.o.Space.Usage().Level
		if f := l.followers[id]; id != r.id {
			if f == nil || !r.isRecent(max(f.trackedAt, f.heardAt), 2*r.o.FetchTimeout) {
				return -instant(diskspace.Never)
			}
			level = f.space
			if level == diskspace.Exhausted { // at this level a follower stores no entries, unlike a leader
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
func (r *Replica) lacksSpace(l *leadership, space diskspace.Level) bool {
	return space >= diskspace.Full && r.majoritySpace(l) < diskspace.Full
}

// hasRoomForEntries reports whether this follower has the disk space to store new entries. A follower does not use its disk's
// reserve as long as the other nodes can commit without it. It uses the reserve once the leader refuses offset commits for lack
// of space. There are few entries then, and they include the deletions that free space.
func (r *Replica) hasRoomForEntries() bool {
	own := r.o.Space.Usage().Level
	return own < diskspace.Scarce || own < diskspace.Exhausted && r.following.space >= diskspace.Full
}
