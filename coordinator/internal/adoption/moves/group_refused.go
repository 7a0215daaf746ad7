package moves

import (
	"fmt"

	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// refusedRisk is the warning for giving back a group whose transactional commits kcoord has refused. The broker accepts commits
// that name no member. So the same commits would succeed there, and kcoord can no longer check them.
const refusedRisk = "kcoord has refused its transactional commits, and the move drops the way back to their input"

// checkRefused fails if kcoord has refused transactional commits of a group, and the operator has not yet run `kcoord groups
// cure`. With force, it returns a warning for the plan instead of an error. But even with force, it fails while kcoord withholds
// the group's offsets from its consumers.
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

// allRefusals is a value of Move.Accepted. It means that the operator has forced a group back to the broker, despite the warning
// that kcoord has refused some of the group's commits.
const allRefusals = "all refusals"

// checkRefusedSince repeats checkRefused while a group moves back to the broker. It fails if kcoord has refused a commit of the
// group, unless the operator accepted that risk when the move began.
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
