package quorum

import "github.com/kcoord/kcoord/internal/diskspace"

// majoritySpace returns the level that the disks of a majority do not exceed. A silent voter counts as the fullest one. So
// it makes no room, but silence alone never looks like a full disk.
func (r *Replica) majoritySpace(l *leadership) diskspace.Level {
	var fullest diskspace.Level
	needed := -r.members.majority(func(id uint64) instant {
		level := r.o.Space.Usage().Level
		if f := l.followers[id]; id != r.id {
			if f == nil || !r.isRecent(max(f.trackedAt, f.heardAt), 2*r.o.FetchTimeout) {
				return -instant(diskspace.Never)
			}
			level = f.space
			if level == diskspace.Exhausted { // unlike a leader, such a follower stores no entries
				level = diskspace.Blocked
			}
		}
		fullest = max(fullest, level)
		return -instant(level)
	})
	return min(diskspace.Level(needed), fullest)
}

// lacksSpace reports whether a disk is full although a majority has space. The quorum must not come to depend on it.
func (r *Replica) lacksSpace(l *leadership, space diskspace.Level) bool {
	return space >= diskspace.Full && r.majoritySpace(l) < diskspace.Full
}

// hasRoomForEntries reports whether a follower stores entries. It keeps its reserve while the others can do without it.
// Once the leader refuses commits, the entries are few, and include the deletions that make room.
func (r *Replica) hasRoomForEntries() bool {
	own := r.o.Space.Usage().Level
	return own < diskspace.Scarce || own < diskspace.Exhausted && r.following.space >= diskspace.Full
}
