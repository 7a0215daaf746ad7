package moves

import (
	"errors"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// A streams group always stays at the broker. Even so, kcoord can check that the group's transactional commits name a member. A
// command to take the group over only turns this check on, and an operator's command to give it back turns the check off. A group
// with this check is called guarded: see package ownership.

// errOnlyGuard is the result of a plan that changes only whether a group is guarded.
var errOnlyGuard = errors.New("the group stays at the broker")

// planGuard plans a command to take over a streams group. Such a group stays at the broker, but kcoord can begin to check that
// its transactional commits name a member. planGuard returns errOnlyGuard if the command can turn that check on. Otherwise it
// returns the reason why the command changes nothing. Streams members always send their member id with a commit, so only another
// client's commit can be an obstacle.
func (t *taking) planGuard(id string, taken group.Taken, seen ownership.Status) error {
	switch {
	case seen.IsGuarded:
		return errUnchanged
	case seen.TxnCommits.WithoutMember.IsZero():
		return errOnlyGuard
	}
	if _, err := t.checkTxnCommits(id, taken, seen.TxnCommits); err != nil {
		return err
	}
	return errOnlyGuard
}

// changeGuard sets whether kcoord checks that a group's transactional commits name a member, and reports the result. In a dry
// run, it only reports the plan, with rep.Detail appended as a remark.
func (m *Groups) changeGuard(rep Report, isOn, dryRun bool, r *reporter) {
	effect := "kcoord no longer checks that its transactional commits name a member"
	if isOn {
		effect = "kcoord now checks that its transactional commits name a member"
	}
	rep.Stays = true
	if dryRun {
		r.send(rep, Planned, effect+rep.Detail)
	} else if _, err := m.Ask(membercheck.Guard{Group: rep.Name, IsOn: isOn}); err != nil {
		r.refuse(rep, err)
	} else {
		rep.HasChangedGuard = true
		r.send(rep, Unchanged, effect)
	}
}
