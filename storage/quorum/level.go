package quorum

import "fmt"

// Levels tell the quorum what the releases of its nodes can serve. A level includes the lower ones. The functions are
// called with a lock held, so they must not call the Replica.
type Levels struct {
	// Of reads a member's level from Member.Info. Older leaders would drop a new field of Member.
	Of func(Member) int
	// Needed returns the level that the stored data needs. A node with a lower one cannot lead.
	Needed func() int
	// Name returns the addition of a level, such as "consumer groups".
	Name func(level int) string
}

// CheckLevel returns an error that names a member with a lower level. It ignores the same observers as CheckVersion. It
// also ignores voters that have never run, so that a new quorum can serve with a majority.
func (r *Replica) CheckLevel(level int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.activeMembers() {
		if r.lacksLevel(m, level) {
			return fmt.Errorf("node %d runs an older release of kcoord: upgrade it, or remove it from the quorum", m.Node)
		}
	}
	return nil
}

func (r *Replica) lacksLevel(m Member, level int) bool {
	return r.o.Levels.Of != nil && m.Versions != Range{} && r.o.Levels.Of(m) < level
}

// checkNeededLevel returns an error if a member's release cannot serve the stored data.
func (r *Replica) checkNeededLevel(m Member) error {
	if r.o.Levels.Of == nil || !r.lacksLevel(m, r.o.Levels.Needed()) {
		return nil
	}
	return fmt.Errorf("%w: node %d runs a release of kcoord without %s, which this quorum uses: upgrade it first", ErrInvalid, m.Node, r.missingAt(m))
}

// missingAt returns the name of the first level that a member lacks.
func (r *Replica) missingAt(m Member) string { return r.o.Levels.Name(r.o.Levels.Of(m) + 1) }

// latest returns the most recent description of a member, which may not be in the roster yet.
func (r *Replica) latest(id uint64) Member {
	if id == r.id {
		return r.self
	}
	if p := r.peer(id); p.isNewer {
		return p.member
	}
	return r.members.Members[id]
}

// activeMembers returns the latest descriptions of the members. The leader leaves out silent observers.
func (r *Replica) activeMembers() (all []Member) {
	for _, id := range r.members.sorted() {
		if l := r.leading; l == nil || id == r.id || r.members.hasVote(id) || r.isRecent(l.followers[id].heardAt, r.o.RequestTimeout) {
			all = append(all, r.latest(id))
		}
	}
	return all
}
