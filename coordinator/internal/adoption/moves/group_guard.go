package moves

import (
	"errors"
	"fmt"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// A streams group cannot move. So a take only turns its member check on, and an operator's give-back turns it off. Package ownership
// says more about such guarded groups.

// errOnlyGuard is the result of a plan that changes only whether a group is guarded.
var errOnlyGuard = errors.New("the group stays at the broker")

// planGuard returns errOnlyGuard, or why the take of a streams group changes nothing. Its members always name themselves, so only
// another client's commit is an obstacle.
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

// checkCured fails if a take would drop the way back of a guarded group. It also works during the take, when no group counts as guarded.
func (m *Groups) checkCured(id string, status ownership.Status) error {
	if len(membercheck.Decode(status.Records[ownership.Guard]).WithoutEnded(m.TopicIDs).Topics) > 0 {
		return fmt.Errorf("%s: stop the refused producer first, and then run `%s`", refusedRisk, membercheck.CureCommand(id))
	}
	return nil
}

// changeGuard plans or makes the change, and reports it. The report's Detail is a note for the plan's text.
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
