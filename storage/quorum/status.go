package quorum

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kcoord/kcoord/storage"
)

// Role is the part that a node plays in the quorum.
type Role string

// These are the roles.
const (
	Leader    Role = "leader"
	Follower  Role = "follower"
	Candidate Role = "candidate"
	Observer  Role = "observer"
)

// Status is one node's view of the quorum.
type Status struct {
	Self   Member
	Role   Role
	Static bool
	Term   storage.Term
	// Leader is the current leader if HasLeader is true. Otherwise it is the last known one, or has the node id -1.
	Leader    Member
	HasLeader bool
	// Silence is the time since this node last received a message from a leader other than itself.
	Silence time.Duration
	// Voters and Observers are sorted by node id. A node with a new disk can be in both. Observers that have left are omitted.
	Voters, Observers []Member
	// LastIndex, Committed and Applied are positions in this node's log. Lag is the number of entries that the leader
	// has committed and this node has not applied.
	LastIndex, Committed, Applied, Lag uint64
	// CaughtUp means that this node has reached the leader's commit index at least once since it started.
	CaughtUp bool
	// AwaitsVote means that this node should be a voter, but has not finished becoming one. Either auto-join is still in
	// progress, or the list of voters has this node's id with the directory id of an earlier disk.
	AwaitsVote bool
	// The counters start at zero with the process.
	Elections, LeaderChanges, SnapshotsSent, SnapshotsInstalled uint64
	// SnapshotReceived and SnapshotSize are the progress of an incoming snapshot in bytes, or zero.
	SnapshotReceived, SnapshotSize int64
}

// Description is the leader's view of the quorum. It includes a change of voters that is not committed yet.
type Description struct {
	Leader int32
	Term   storage.Term
	// Age is the time since the leader's election.
	Age time.Duration
	// HighWatermark is the index after the last committed entry, or -1 until the leader has committed one in its term.
	HighWatermark int64
	// Voters and Observers are sorted by node id. The voters of a static quorum have no directory id.
	Voters, Observers []Progress
}

// Progress tells how far a member has followed the leader.
type Progress struct {
	Member
	// End is the index after the member's last durable entry. Until the member has answered this leader, End is -1, and LastFetch
	// and LastCaughtUp are zero.
	End                     int64
	LastFetch, LastCaughtUp time.Time
	Health                  Health
}

// view is the part of the state that requests read without a lock.
type view struct {
	term      storage.Term
	leader    Member
	hasLeader bool
	// leaderTerm is the latest term with a known leader. leaderChanges counts these terms.
	leaderTerm    storage.Term
	leaderChanges uint64
	changed       chan struct{}
}

// publish stores the current term and leader in r.view, where requests read them without a lock. It also wakes those who wait for
// a change.
func (r *Replica) publish() {
	old := r.view.Load()
	v := *old
	v.term, v.hasLeader, v.changed = storage.Term(r.term), r.leaderID != raft.None, make(chan struct{})
	if v.hasLeader {
		v.leader = r.members.Members[r.leaderID]
		if r.leaderID == r.id {
			v.leader = r.self
		} else if p := r.peer(r.leaderID); p.isNewer || len(v.leader.Endpoints) == 0 {
			v.leader = p.member
		}
		if v.leaderTerm != v.term {
			v.leaderTerm = v.term
			v.leaderChanges++
			r.o.Logger.Info().Int32("leader", v.leader.Node).Uint64("term", r.term).Msg("the quorum has a leader")
		}
	}
	r.view.Store(&v)
	close(old.changed)
}

// Leader returns the leader and the current term. If this node knows of no current leader, ok is false, and m is the last known
// leader. If it has never known one, m has the node id -1. Leader takes no lock.
func (r *Replica) Leader() (m Member, term storage.Term, ok bool) {
	v := r.view.Load()
	return v.leader, v.term, v.hasLeader
}

// Changed returns a channel that is closed at the next change of the leader, the term or the members.
func (r *Replica) Changed() <-chan struct{} { return r.view.Load().changed }

func (r *Replica) isCaughtUp() bool {
	return r.following.catchUpTo > 0 && r.log.applied >= r.following.catchUpTo && !r.recovery.isActive
}

// Status returns this node's view of the quorum.
func (r *Replica) Status() Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := r.view.Load()
	s := Status{
		Self: r.self, Role: Follower, Static: r.members.Static || r.o.Static, Term: v.term, Leader: v.leader, HasLeader: v.hasLeader,
		LastIndex: r.log.last, Committed: r.log.committed, Applied: r.log.applied, Silence: r.now() - r.following.heardAt,
		Lag: max(r.log.committed, r.following.committed) - r.log.applied, CaughtUp: r.isCaughtUp(), AwaitsVote: r.awaitsVote(),
		Elections: r.election.total, LeaderChanges: v.leaderChanges, SnapshotsSent: r.snapshots.sent, SnapshotsInstalled: r.snapshots.installed,
	}
	switch {
	case r.leading != nil:
		s.Role = Leader
	case !r.members.hasVote(r.id):
		s.Role = Observer
	case r.state != raft.StateFollower:
		s.Role = Candidate
	}
	for _, id := range r.members.sorted() {
		if r.members.isVoter(id) {
			s.Voters = append(s.Voters, r.members.Members[id])
		} else if m := r.members.Members[id]; !m.HasLeft() {
			s.Observers = append(s.Observers, m)
		}
	}
	if d := r.snapshots.receiving.Load(); d != nil {
		s.SnapshotReceived, s.SnapshotSize = d.received.Load(), d.size
	}
	return s
}

// Describe returns the leader's view of the quorum, or ErrNotLeader. It lists an observer only if it has answered this leader, or
// is recorded as gone.
func (r *Replica) Describe(context.Context) (Description, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.resignWithoutMajority()
	l := r.leading
	if l == nil {
		return Description{}, ErrNotLeader
	}
	d := Description{Leader: r.self.Node, Term: storage.Term(l.term), Age: r.now() - l.electedAt, HighWatermark: -1}
	if r.log.committed >= l.first {
		d.HighWatermark = int64(r.log.committed) + 1
	}
	all, voters := r.members.roster, r.members.Voters
	if l.change != nil {
		all, voters = l.change.roster, l.change.voters
	}
	for _, id := range all.sorted() {
		p := r.progressOf(id, all.Members[id])
		p.Health = r.healthOf(id, p.Member)
		if slices.Contains(voters, id) {
			if all.Static {
				p.Directory = [16]byte{}
			}
			d.Voters = append(d.Voters, p)
		} else if p.End >= 0 || p.IsGone {
			d.Observers = append(d.Observers, p)
		}
	}
	return d, nil
}

func (r *Replica) progressOf(id uint64, m Member) Progress {
	now := time.Now()
	if id == r.id {
		return Progress{Member: m, End: int64(r.log.last) + 1, LastFetch: now, LastCaughtUp: now}
	}
	f := r.leading.followers[id]
	if f == nil || f.heardAt == 0 {
		return Progress{Member: m, End: -1}
	}
	opened := now.Add(-now.Sub(r.opened)) // r.opened, corrected for changes of the wall clock since then
	p := Progress{Member: m, End: int64(f.match) + 1, LastFetch: opened.Add(f.heardAt)}
	if f.caughtUpAt != 0 {
		p.LastCaughtUp = opened.Add(f.caughtUpAt)
	}
	return p
}

// CheckVersion checks that the members' builds support a metadata version. The error names a member whose build does not. On the
// leader, CheckVersion skips observers that have not answered recently. AddVoter checks their versions before they can become
// voters.
func (r *Replica) CheckVersion(version int16) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.activeMembers() {
		switch {
		case m.Versions.Contains(version):
		case m.Versions == Range{}:
			return fmt.Errorf("%v has not reported its metadata versions yet: start it, or remove it from the quorum", m)
		default:
			return fmt.Errorf("%v supports only the metadata versions %d to %d, not %d: change its release of kcoord first",
				m, m.Versions.Min, m.Versions.Max, version)
		}
	}
	return nil
}

// latest returns the most recent description of a member. It may be newer than the entry in the replicated list of members.
func (r *Replica) latest(id uint64) Member {
	if id == r.id {
		return r.self
	}
	if p := r.peer(id); p.isNewer {
		return p.member
	}
	return r.members.Members[id]
}

// activeMembers returns the latest descriptions of the members. On the leader, it omits observers that have not answered
// recently.
func (r *Replica) activeMembers() (all []Member) {
	for _, id := range r.members.sorted() {
		if l := r.leading; l == nil || id == r.id || r.members.hasVote(id) || r.isRecent(l.followers[id].heardAt, r.o.RequestTimeout) {
			all = append(all, r.latest(id))
		}
	}
	return all
}
