package quorum

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// The requests in this file check their conditions in the order of Kafka 4.4.0. The caller checks the cluster id.

// AddVoter makes an observer a voter. If ackWhenCommitted is false, it returns once the change is proposed.
func (r *Replica) AddVoter(ctx context.Context, m Member, ackWhenCommitted bool) error {
	return r.addVoter(ctx, m, ackWhenCommitted, false)
}

func (r *Replica) addVoter(ctx context.Context, m Member, ackWhenCommitted, isAutoJoin bool) error {
	ctx, cancel := context.WithTimeout(ctx, r.o.RequestTimeout)
	defer cancel()
	finalized := r.o.Finalized()
	r.mu.Lock()
	defer r.unlock()
	l, err := r.admitChange(ctx, checkVoter("Add", m), r.checkEndpoint("Add", m))
	if err != nil {
		return err
	}
	if r.members.Static {
		return ErrStatic
	}
	if id, ok := r.members.voterWithNode(m.Node); ok {
		return fmt.Errorf("%w: %v is already part of the set of voters", ErrDuplicateVoter, r.members.Members[id])
	}
	id := raftID(m, false)
	if isAutoJoin && slices.Contains(r.members.Barred, id) { // the node asked to join while its removal was still pending
		return nil
	}
	found, err := r.probe(ctx, l, m)
	switch f := l.followers[id]; {
	case r.leading != l:
		return ErrNotLeader
	case err != nil:
		return fmt.Errorf("%w: %v does not answer at %s: %w", ErrTimedOut, m, r.addressOf(m), err)
	case found.ID != id:
		return fmt.Errorf("%w: %s belongs to %v, not to %v", ErrTimedOut, r.addressOf(m), found.Member, m)
	case finalized != 0 && !found.Member.Versions.Contains(finalized):
		return fmt.Errorf("%w: the build of %v does not support the finalized metadata version %d", ErrInvalid, m, finalized)
	case f == nil || f.flags&flagRecovering != 0 || !r.isRecent(f.caughtUpAt, 2*r.o.RequestTimeout):
		return fmt.Errorf("%w: %v is lagging behind", ErrTimedOut, m)
	}
	if err := r.checkAddition(ctx, l, id); err != nil {
		return err
	}
	found.Member.Endpoints = slices.Clone(m.Endpoints)
	c := r.proposeChange(l, pb.ConfChangeAddNode, id, found.Member)
	c.isRequested = true
	if !ackWhenCommitted {
		return nil
	}
	return r.awaitChange(ctx, l, c)
}

// probe asks the node at a member's address who it is. It unlocks r.mu meanwhile, but lets no other change begin.
func (r *Replica) probe(ctx context.Context, l *leadership, m Member) (*hello, error) {
	l.isProbing = true
	r.mu.Unlock()
	found, err := r.call(ctx, r.addressOf(m), purposeProbe)
	r.mu.Lock()
	l.isProbing = false
	return found, err
}

// RemoveVoter turns a voter into an observer. It refuses unless a majority of the remaining voters works. A leader that removes
// itself hands over the leadership when the change is committed. As in Kafka, a node with AutoJoin becomes a voter again.
func (r *Replica) RemoveVoter(ctx context.Context, node int32, directory [16]byte) error {
	return r.demote(ctx, node, directory, false)
}

// Remove is like RemoveVoter, but can also remove an observer, and auto-join does not undo the removal. If the member stops
// afterwards, it is not reported as missing.
func (r *Replica) Remove(ctx context.Context, node int32, directory [16]byte) error {
	return r.demote(ctx, node, directory, true)
}

func (r *Replica) demote(ctx context.Context, node int32, directory [16]byte, isFinal bool) error {
	ctx, cancel := context.WithTimeout(ctx, r.o.RequestTimeout)
	defer cancel()
	r.mu.Lock()
	defer r.unlock()
	m := Member{Node: node, Directory: directory}
	id := raftID(m, r.members.Static)
	if id == r.id && !r.members.Static {
		resume := r.drain(ctx, anyNode)
		defer resume()
	}
	l, err := r.admitChange(ctx, checkVoter("Remove", m))
	switch {
	case err != nil:
	case isFinal && slices.Contains(r.members.Observers, id):
	case r.members.Static:
		err = ErrStatic
	case !r.members.isVoter(id):
		err = fmt.Errorf("%w: %v is not a voter", ErrVoterNotFound, m)
	case len(r.members.Voters) == 1:
		err = fmt.Errorf("%w: %v is the last voter and cannot be removed", ErrVoterNotFound, m)
	default:
		err = r.checkRemoval(ctx, l, id)
	}
	if err != nil {
		return err
	}
	next := r.nextRoster(l)
	if isFinal && !slices.Contains(next.Barred, id) {
		next.Barred = append(next.Barred, id)
	}
	if f := l.followers[id]; f != nil {
		f.removedAt = r.now()
	}
	m = next.Members[id]
	m.IsRemoved = true
	c := r.proposeRoster(l, next, pb.ConfChangeAddLearnerNode, id, m)
	c.isRequested = true
	if err = r.awaitChange(ctx, l, c); err == nil && id == r.id {
		_ = r.awaitNextLeader(ctx) // the operator may stop this node as soon as the request returns
	}
	return err
}

// UpdateVoter changes the endpoints of a voter. It returns once the change is proposed. If that voter is running, it later
// changes the endpoints back to its own.
func (r *Replica) UpdateVoter(ctx context.Context, epoch int64, m Member, kraftVersions Range) error {
	ctx, cancel := context.WithTimeout(ctx, r.o.RequestTimeout)
	defer cancel()
	r.mu.Lock()
	defer r.unlock()
	if epoch < int64(r.term) {
		return ErrFencedTerm
	} else if epoch > int64(r.term) {
		return ErrUnknownTerm
	}
	l, err := r.admitChange(ctx, checkVoter("Update", m), r.checkEndpoint("Update", m), r.checkKRaftVersions(kraftVersions))
	if err != nil {
		return err
	}
	id := raftID(m, r.members.Static)
	if !r.members.isVoter(id) {
		return fmt.Errorf("%w: %v is not a voter", ErrVoterNotFound, m)
	}
	updated := r.members.Members[id]
	updated.Endpoints = slices.Clone(m.Endpoints)
	r.proposeChange(l, pb.ConfChangeUpdateNode, id, updated).isRequested = true
	return nil
}

func checkVoter(request string, m Member) error {
	if m.Node < 0 || !m.hasDirectory() {
		return fmt.Errorf("%w: %s voter request didn't include a valid voter", ErrInvalid, request)
	}
	return nil
}

func (r *Replica) checkEndpoint(request string, m Member) error {
	if r.addressOf(m) == "" {
		return fmt.Errorf("%w: %s voter request didn't include the endpoint for the listener %s", ErrInvalid, request, r.o.Self.Endpoints[0].Name)
	}
	return nil
}

func (r *Replica) checkKRaftVersions(supported Range) error {
	finalized := int16(1)
	if r.members.Static {
		finalized = 0
	}
	if supported.Min < 0 || !supported.Contains(finalized) {
		return fmt.Errorf("%w: the range %d to %d lacks the finalized kraft.version %d", ErrInvalid, supported.Min, supported.Max, finalized)
	}
	return nil
}

func (r *Replica) checkLeader() (*leadership, error) {
	switch {
	case r.leading == nil:
		return nil, ErrNotLeader
	case r.isRetired:
		return nil, ErrShuttingDown
	}
	return r.leading, nil
}

// admitChange checks that this node leads, that the arguments in defects are all nil, and that no other change of the voters is
// pending. The leader also starts some changes by itself, without a request. Kafka's tools do not expect those, so admitChange
// waits for such a change to finish instead of failing.
func (r *Replica) admitChange(ctx context.Context, defects ...error) (*leadership, error) {
	l, err := r.checkLeader()
	if err = cmp.Or(err, cmp.Or(defects...)); err != nil {
		return nil, err
	}
	if r.log.committed < l.first {
		return nil, fmt.Errorf("%w: the leader has not committed an entry in its term yet", ErrTimedOut)
	}
	err = r.await(ctx, func() bool { return r.leading != l || l.isReady && (l.change == nil || l.change.isRequested) })
	switch {
	case r.leading != l:
		return nil, ErrNotLeader
	case err != nil:
		return nil, err
	case l.change != nil || l.isProbing || l.isHandingOver || r.isChanging() || !r.members.isVoter(r.id):
		return nil, fmt.Errorf("%w: the previous change of the voters or the leader is still pending", ErrTimedOut)
	}
	return l, nil
}

func (r *Replica) awaitChange(ctx context.Context, l *leadership, c *change) error {
	err := r.await(ctx, func() bool { return c.isCommitted || r.leading != l })
	if err == nil && !c.isCommitted {
		return ErrNotLeader
	}
	return err
}
