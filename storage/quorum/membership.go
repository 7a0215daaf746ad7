package quorum

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kcoord/kcoord/storage/raftlog"
)

// bootstrapIndex is the raft index at which the logs of the first voters begin. No entry exists at this index, so the leader
// cannot send a log from its beginning. A node that joins later must therefore start from a snapshot.
const bootstrapIndex = 1

// roster is the replicated description of the members. Each change of the membership contains the whole next roster.
// Its maps are keyed by raft id, and are copied before they are changed.
type roster struct {
	Static bool `json:"static,omitempty"`
	// Founders are the first voters. Origin is a unique name that the first leader gives to the log. These two fields together
	// distinguish quorums that have the same cluster id.
	Founders []uint64          `json:"founders"`
	Origin   string            `json:"origin"`
	Members  map[uint64]Member `json:"members"`
	// Floors maps each member's raft id to a committed log index that the member once had on disk. A member whose log ends before
	// that index has lost entries.
	Floors map[uint64]uint64 `json:"floors"`
	// Barred lists the raft ids of the members that the operator has removed, even after they have left Members. Auto-join never
	// makes them voters. An id leaves this list when the operator adds the member as a voter again.
	Barred []uint64 `json:"barred,omitempty"`
}

// membership is the roster and raft's configuration after an entry. It is stored with the applied index.
type membership struct {
	roster
	Voters    []uint64 `json:"voters"`
	Observers []uint64 `json:"observers"`
	// These fields are set only during a joint configuration. Outgoing lists the voters from before the change. Demoted lists the
	// voters that become observers when the joint configuration ends.
	Outgoing []uint64 `json:"outgoing,omitempty"`
	Demoted  []uint64 `json:"demoted,omitempty"`
}

// raftID returns the id of a member. It is never one of raft's reserved ids.
func raftID(m Member, static bool) uint64 {
	if static {
		return uint64(m.Node) + 1
	}
	sum := sha256.Sum256(binary.BigEndian.AppendUint32(m.Directory[:], uint32(m.Node)))
	return binary.BigEndian.Uint64(sum[:])>>2 | 1<<62
}

func (m *membership) confState() *pb.ConfState {
	return &pb.ConfState{Voters: m.Voters, Learners: m.Observers, VotersOutgoing: m.Outgoing, LearnersNext: m.Demoted, AutoLeave: new(m.isJoint())}
}

func (m *membership) isJoint() bool { return len(m.Outgoing) > 0 }

// isVoter reports whether a member is a voter and stays one.
func (m *membership) isVoter(id uint64) bool { return slices.Contains(m.Voters, id) }

// hasVote is like isVoter, but is also true for a voter that is being removed.
func (m *membership) hasVote(id uint64) bool { return m.isVoter(id) || slices.Contains(m.Outgoing, id) }

// voterWithNode returns the raft id of the voter with a node id.
func (m *membership) voterWithNode(node int32) (uint64, bool) {
	for _, id := range m.Voters {
		if m.Members[id].Node == node {
			return id, true
		}
	}
	return 0, false
}

// majority returns the highest value that a majority of the voters has reached. In a joint configuration, a majority of
// the outgoing voters must have reached it too.
func (m *membership) majority(value func(id uint64) instant) instant {
	of := func(ids []uint64) instant {
		if len(ids) == 0 {
			return forever
		}
		values := make([]instant, 0, 9)
		for _, id := range ids {
			values = append(values, value(id))
		}
		slices.Sort(values)
		return values[(len(values)-1)/2]
	}
	return min(of(m.Voters), of(m.Outgoing))
}

// sorted returns the raft ids of all members, in the order of their node ids.
func (r *roster) sorted() []uint64 {
	return slices.SortedFunc(maps.Keys(r.Members), func(a, b uint64) int {
		return cmp.Or(cmp.Compare(r.Members[a].Node, r.Members[b].Node), cmp.Compare(a, b))
	})
}

// bootstrap stores the first membership if this node is one of the first voters.
func bootstrap(o *Options, self uint64) error {
	m := membership{roster: roster{Static: o.Static, Members: map[uint64]Member{}}}
	for _, v := range o.Voters {
		m.Members[raftID(v, o.Static)] = v
	}
	m.Voters = slices.Sorted(maps.Keys(m.Members))
	m.Founders = m.Voters
	hasRecords, err := o.Log.HasRecords()
	switch {
	case err != nil:
		return err
	case len(m.Voters) == 1 && m.isVoter(self):
		m.Origin, m.Members[self] = newOrigin(), o.Self
	case hasRecords:
		return errors.New("the data folder has records that the other nodes do not have: keep them with kcoord quorum recover, which makes this node the only voter of a new quorum")
	case !m.isVoter(self):
		return nil
	}
	stored, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return o.Log.Bootstrap(raftlog.Position{Term: 1, Index: bootstrapIndex}, stored)
}

// raftSnapshot describes the state at a position to raft. It also returns the decoded membership.
func raftSnapshot(at raftlog.Position, stored []byte) (*pb.Snapshot, membership, error) {
	var m membership
	if err := json.Unmarshal(stored, &m); err != nil {
		return nil, m, fmt.Errorf("read the members of the quorum: %w", err)
	}
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{ConfState: m.confState(), Index: new(at.Index), Term: new(uint64(at.Term))}}, m, nil
}
