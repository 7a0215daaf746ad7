package quorum

import "github.com/kcoord/kcoord/internal/diskspace"

// majoritySpace returns the level that the disks of a majority do not exceed. A silent voter does not count.
func (r *Replica) majoritySpace(l *leadership) diskspace.Level {
	return diskspace.Level(-r.members.majority(func(id uint64) instant {
		switch f := l.followers[id]; {
		case id == r.id:
			return -instant(r.o.Space.Usage().Level)
		case r.isRecent(max(f.trackedAt, f.heardAt), 2*r.o.FetchTimeout):
			return -instant(f.space)
		}
		return -instant(diskspace.Exhausted)
	}))
}

// shouldNotLead reports whether a disk would refuse commits that the quorum could store.
func (r *Replica) shouldNotLead(l *leadership, space diskspace.Level) bool {
	return space >= diskspace.Full && r.majoritySpace(l) < diskspace.Full
}

// hasRoomForEntries reports whether a follower stores entries. It keeps its reserve while the others can do without it.
// Once the leader refuses commits, the entries are few, and include the deletions that make room.
func (r *Replica) hasRoomForEntries() bool {
	own := r.o.Space.Usage().Level
	return own < diskspace.Scarce || own < diskspace.Exhausted && r.following.space >= diskspace.Full
}
