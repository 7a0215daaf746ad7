package moves

import (
	"fmt"

	"github.com/kcoord/kcoord/internal/membercheck"
	"github.com/kcoord/kcoord/internal/ownership"
)

// The broker accepts commits without a member. So a give-back lifts kcoord's refusals, and kcoord cannot guard the next commit.
const refusedRisk = "kcoord has refused its transactional commits, and the move drops the way back to their input"

// checkRefused fails if a group needs a cure. For a forced give-back, the result is a note for the plan instead.
func (m *Groups) checkRefused(id string, status ownership.Status, force bool) (note string, _ error) {
	switch {
	case !m.needsCure(status):
		return "", nil
	case force:
		return "; " + refusedRisk, nil
	}
	return "", cureFirst(id)
}

// allRefusals is the Move.Accepted of a forced give-back whose plan has named the risk.
const allRefusals = "all refusals"

// checkRefusedSince fails for a refusal that the plan of a give-back has not accepted.
func (m *Groups) checkRefusedSince(id string, status ownership.Status, move ownership.Move) error {
	if move.Accepted == allRefusals || !m.needsCure(status) {
		return nil
	}
	return cureFirst(id)
}

func (m *Groups) needsCure(status ownership.Status) bool {
	return len(membercheck.Decode(status.Records[membercheck.Label]).WithoutEnded(m.TopicIDs).Topics) > 0
}

func cureFirst(id string) error {
	return fmt.Errorf("%s: stop the application first, and then run `%s`, or accept the risk with --force", refusedRisk, membercheck.CureCommand(id))
}
