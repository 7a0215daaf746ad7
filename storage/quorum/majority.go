package quorum

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// rollCall appends an empty entry, and waits until a majority of the given members has stored it. Unlike a heartbeat, this also
// tests their disks. If no majority does so in time, rollCall returns the missing members. It unlocks r.mu while it waits, but
// lets no other change of the voters begin.
func (r *Replica) rollCall(ctx context.Context, l *leadership, ids []uint64) (missing []uint64, err error) {
	l.isProbing = true
	defer func() { l.isProbing = false }()
	_ = r.raft.Propose(nil)
	r.advance()
	entry := r.log.last
	isPresent := func(id uint64) bool {
		if id == r.id {
			return r.log.durable() >= entry
		}
		f := l.followers[id]
		return f != nil && f.match >= entry && f.flags&flagsUnreliable == 0 && !l.lacksSpace(f.space)
	}
	err = r.await(ctx, func() bool {
		missing = slices.DeleteFunc(slices.Clone(ids), isPresent)
		return r.leading != l || 2*len(missing) < len(ids)
	})
	switch {
	case r.leading != l || l.isHandingOver:
		return nil, ErrNotLeader
	case err != nil:
		return missing, nil // a timeout is not an error: the caller reports the missing members
	}
	return nil, nil
}

// checkRemoval refuses to remove a voter unless a majority of the other voters can store a new entry.
func (r *Replica) checkRemoval(ctx context.Context, l *leadership, id uint64) error {
	missing, err := r.rollCall(ctx, l, slices.DeleteFunc(slices.Clone(r.members.Voters), func(v uint64) bool { return v == id }))
	if len(missing) == 0 {
		return err
	}
	var names []string
	for _, v := range missing {
		names = append(names, fmt.Sprint("node ", r.members.Members[v].Node))
	}
	slices.Sort(names)
	return fmt.Errorf("%w without node %d: first repair or remove the voters that do not respond or have a full disk (%s)",
		ErrNoMajority, r.members.Members[id].Node, strings.Join(names, ", "))
}

// checkAddition refuses to add a voter that does not store new entries. It need not check the other voters, because a quorum
// cannot lose its majority by adding a working voter.
func (r *Replica) checkAddition(ctx context.Context, l *leadership, id uint64) error {
	missing, err := r.rollCall(ctx, l, []uint64{id})
	if len(missing) == 0 {
		return err
	}
	return fmt.Errorf("%w: %v does not store new entries, or is shutting down: read its log", ErrTimedOut, r.members.Members[id])
}

// awaitsVote reports whether this node is meant to be a voter, but has not fully become one yet.
func (r *Replica) awaitsVote() bool {
	m := &r.members
	id, hasVoter := m.voterWithNode(r.self.Node)
	if r.autoJoins() {
		return id != r.id || m.isJoint() && !slices.Contains(m.Outgoing, r.id)
	}
	return hasVoter && id != r.id
}
