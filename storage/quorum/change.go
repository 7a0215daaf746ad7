package quorum

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// floorInterval is how often the leader records how much of the log each member has, if the log grows.
const floorInterval = 10 * time.Second

// change is a proposed change of the membership. There is one at a time.
type change struct {
	roster roster
	voters []uint64
	// isRequested is true if a request has caused the change. It is false for changes that the leader makes on its own, such as
	// adding an observer.
	isRequested bool
	// barrier is the index of an empty entry that the leader appends after the change. Once that entry is committed, a majority
	// has stored a commit index that covers the change. Without the extra entry, the remaining nodes may be unable to elect a
	// leader (etcd issue 12359).
	barrier     uint64
	isCommitted bool
}

// isChanging reports whether a change of the membership is in progress, including one that an earlier leader has begun.
func (r *Replica) isChanging() bool { return r.log.lastChange > r.log.applied || r.members.isJoint() }

// proposeChange appends a change of one member to the log.
//
// REQUIRES: l is ready, and no change is pending.
func (r *Replica) proposeChange(l *leadership, kind pb.ConfChangeType, id uint64, m Member) *change {
	return r.proposeRoster(l, r.nextRoster(l), kind, id, m)
}

// proposeRoster is like proposeChange, but the caller supplies the new roster. The caller gets it from nextRoster, and may edit
// it first.
func (r *Replica) proposeRoster(l *leadership, next roster, kind pb.ConfChangeType, id uint64, m Member) *change {
	c := &change{roster: next, voters: slices.Clone(r.members.Voters)}
	c.roster.Members[id] = m
	switch kind {
	case pb.ConfChangeAddNode:
		c.voters = append(c.voters, id)
		c.roster.Barred = slices.DeleteFunc(c.roster.Barred, func(v uint64) bool { return v == id })
	case pb.ConfChangeAddLearnerNode:
		c.voters = slices.DeleteFunc(c.voters, func(v uint64) bool { return v == id })
	case pb.ConfChangeRemoveNode:
		delete(c.roster.Members, id)
		delete(c.roster.Floors, id)
	}
	entry := &pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: kind.Enum(), NodeId: new(id)}}}
	if len(c.voters) != len(r.members.Voters) {
		entry.Transition = pb.ConfChangeTransitionJointImplicit.Enum()
	}
	l.change, l.rosterAt = c, r.now()
	var err error
	if entry.Context, err = json.Marshal(c.roster); err == nil {
		err = r.raft.ProposeConfChange(entry)
	}
	r.advance()
	if err != nil || r.log.lastChange != r.log.last {
		r.resign("raft has dropped a change of the members")
	}
	return c
}

// nextRoster returns a copy of the roster. It updates Floors, which records how much of the log each member has stored.
func (r *Replica) nextRoster(l *leadership) roster {
	next := r.members.roster
	next.Origin, next.Barred = cmp.Or(next.Origin, newOrigin()), slices.Clone(next.Barred)
	next.Members, next.Floors = maps.Clone(next.Members), map[uint64]uint64{r.id: r.log.applied}
	for id, f := range l.followers {
		next.Floors[id] = max(r.members.Floors[id], min(f.match, r.log.applied))
	}
	return next
}

// maintainMembers completes the pending membership change. Then it starts the next change that the leader makes on its own,
// without a request.
func (r *Replica) maintainMembers(l *leadership) {
	c := l.change
	switch {
	case !l.isReady || r.isChanging():
	case !r.members.isVoter(r.id):
		if c != nil {
			c.isCommitted = true
		}
		if to, isPossible := r.successor(l, anyNode); to != 0 {
			r.handOver(to, "it is no longer a voter")
		} else if !isPossible {
			r.resign("it is no longer a voter")
		}
	case c != nil && c.barrier == 0:
		_ = r.raft.Propose(nil)
		r.advance()
		c.barrier = r.log.last
	case c == nil || r.log.applied >= c.barrier:
		if c != nil {
			c.isCommitted, l.change = true, nil
		}
		if !l.isHandingOver && !l.isProbing {
			r.proposeOwnChange(l)
		}
	}
}

// proposeOwnChange proposes a change of the roster that the leader makes by itself, if one is due. It registers a member, records
// that one has gone or returned, drops one, or updates how much of the log each member has stored.
func (r *Replica) proposeOwnChange(l *leadership) {
	if own := r.members.Members[r.id]; !own.equal(r.self) || own.IsGone || r.members.Origin == "" {
		r.proposeChange(l, pb.ConfChangeUpdateNode, r.id, r.self)
		return
	}
	for id, m := range l.registrations {
		delete(l.registrations, id)
		if known, ok := r.members.Members[id]; !ok {
			r.o.Logger.Info().Stringer("member", m).Msg("a new observer follows the quorum")
			r.proposeChange(l, pb.ConfChangeAddLearnerNode, id, m)
			return
		} else if !known.equal(m) {
			m.Attendance = known.Attendance
			r.proposeChange(l, pb.ConfChangeUpdateNode, id, m)
			return
		}
	}
	raisesFloors := !r.isRecent(l.rosterAt, floorInterval) && r.log.applied > r.log.lastChange+1
	for id, f := range l.followers {
		m := r.members.Members[id]
		switch a := r.attendanceOf(id, f); {
		case a != m.Attendance:
			if a.IsGone != m.IsGone && !a.IsRemoved {
				r.o.Logger.Info().Stringer("member", m).Bool("gone", a.IsGone).Msg("a node has gone or returned")
			}
			m.Attendance = a
			r.proposeChange(l, pb.ConfChangeUpdateNode, id, m)
			return
		case m.IsRemoved && r.isAbandoned(id, f):
			r.o.Logger.Info().Stringer("member", m).Msg("dropping a removed observer")
			r.proposeChange(l, pb.ConfChangeRemoveNode, id, Member{})
			return
		case r.members.isVoter(id):
			raisesFloors = raisesFloors || r.members.Floors[id] <= bootstrapIndex && f.match > bootstrapIndex
		}
	}
	if raisesFloors {
		r.proposeChange(l, pb.ConfChangeUpdateNode, r.id, r.self)
	}
}
