package moves

import (
	"fmt"

	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// The broker accepts commits without a member. So a give-back lifts kcoord's refusals, and kcoord cannot guard the next commit.
const refusedRisk = "kcoord has refused its transactional commits, and the move drops the way back to their input"

// checkRefused fails if a group needs a cure. For a forced give-back, the result is a note for the plan instead, unless the group is held.
func (m *Groups) checkRefused(id string, status ownership.Status, force bool) (note string, _ error) {
	switch refused := membercheck.Decode(membercheck.Stored(status)).WithoutEnded(m.TopicIDs); {
	case len(refused.Topics) == 0:
		return "", nil
	case refused.IsHeld():
		return "", errHeld(id)
	case force:
		return "; " + refusedRisk, nil
	}
	return "", cureFirst(id)
}

// allRefusals is the Move.Accepted of a forced give-back whose plan has named the risk.
const allRefusals = "all refusals"

// checkRefusedSince fails for a refusal that the plan of a give-back has not accepted.
func (m *Groups) checkRefusedSince(id string, status ownership.Status, move ownership.Move) error {
	_, err := m.checkRefused(id, status, move.Accepted == allRefusals)
	return err
}

func errHeld(id string) error {
	return fmt.Errorf("it is held, because an auto-commit may have passed the records of refused commits: stop the application first, and then run `%s`",
		membercheck.CureCommand(id))
}

func cureFirst(id string) error {
	return fmt.Errorf("%s: stop the application first, and then run `%s`, or accept the risk with --force", refusedRisk, membercheck.CureCommand(id))
}
