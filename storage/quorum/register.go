package quorum

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// registerLoop tells the leader about this node in three cases: the node hears no leader, its entry in the list of members is
// missing or stale, or it wants to become a voter.
func (r *Replica) registerLoop() {
	var calling sync.Map // addresses with a call in flight; a hanging call must not delay the others
	ticks := time.Tick(4 * r.o.heartbeat())
	for ok := true; ok; ok = wait(r.ctx, ticks) {
		for _, address := range r.registrationAddresses() {
			if _, isCalling := calling.LoadOrStore(address, nil); !isCalling {
				r.running.Go(func() {
					defer calling.Delete(address)
					r.register(address)
				})
			}
		}
	}
}

// SetBootstrap replaces Options.Bootstrap while the replica runs.
func (r *Replica) SetBootstrap(addresses []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bootstrap = slices.Clone(addresses)
}

// registrationAddresses returns the addresses that may lead to the leader, or none if there is nothing to register.
func (r *Replica) registrationAddresses() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leading != nil || r.isRetired {
		return nil
	}
	if r.leaderID != 0 && r.isRecent(r.following.heardAt, r.o.FetchTimeout) {
		if r.log.applied < r.following.catchUpTo || r.members.Members[r.id].equal(r.self) && !r.wantsVote() {
			return nil
		}
		return r.addressesOf(r.leaderID)
	}
	addresses := slices.Clone(r.bootstrap)
	for _, m := range r.o.Voters {
		if r.o.Static || len(r.members.Members) == 0 {
			addresses = append(addresses, r.addressOf(m))
		}
	}
	for id := range r.members.Members {
		if id != r.id {
			addresses = append(addresses, r.addressesOf(id)...)
		}
	}
	slices.Sort(addresses)
	return slices.DeleteFunc(slices.Compact(addresses), func(a string) bool { return a == "" || a == r.addressOf(r.self) })
}

func (r *Replica) wantsVote() bool {
	return r.autoJoins() && !r.members.hasVote(r.id) && r.isCaughtUp()
}

func (r *Replica) register(address string) {
	reply, err := r.call(r.ctx, address, purposeRegister)
	if err == nil && reply.Leader != "" && reply.Leader != address {
		address = reply.Leader
		_, err = r.call(r.ctx, address, purposeRegister)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil && !errors.Is(err, errSelf) && r.leaderID == 0 && r.now()-r.following.heardAt > r.o.RequestTimeout {
		r.warn("this node has no leader", errors.New("groups and transactions need a majority of the voters: see kcoord quorum describe"))
		r.warnUnreachable(address, err)
	}
}

// serveRegistration queues a node's description for the replicated list of members. It also makes the node a voter if the node
// asks to become one.
func (r *Replica) serveRegistration(h *hello) {
	r.mu.Lock()
	l := r.leading
	if l == nil {
		r.mu.Unlock()
		return
	}
	l.registrations[h.ID] = h.Member
	oldID, hasOld := r.members.voterWithNode(h.Member.Node)
	old := r.members.Members[oldID]
	f := l.followers[oldID]
	isOldSilent := f != nil && !r.isRecent(max(f.trackedAt, f.heardAt), r.o.FetchTimeout)
	isBarred := slices.Contains(r.members.Barred, h.ID) // its request may be older than its removal
	r.maintainMembers(l)
	r.unlock()
	if !h.WantsVote || oldID == h.ID || isBarred {
		return
	}
	var err error
	if hasOld && isOldSilent { // if the old voter still ran, the two nodes would keep replacing each other
		err = r.RemoveVoter(r.ctx, old.Node, old.Directory)
	}
	if err == nil {
		err = r.addVoter(r.ctx, h.Member, true, true)
	}
	if errors.Is(err, ErrInvalid) || errors.Is(err, ErrNoMajority) || errors.Is(err, ErrDuplicateVoter) && hasOld {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.warn(fmt.Sprintf("%v cannot become a voter", h.Member), err)
	}
}
