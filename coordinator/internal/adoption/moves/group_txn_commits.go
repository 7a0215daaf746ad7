package moves

import (
	"fmt"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// checkTxnCommits fails if kcoord might refuse the transactional commits of a group after taking it over. Some clients stop after
// such a refusal. Only the requests show whether a commit carried a member id; the broker's log does not. kcoord forgets the
// requests in a restart or a failover, so the group must then commit again before it can be taken. With force, checkTxnCommits
// returns a warning for the plan instead of an error.
func (t *taking) checkTxnCommits(id string, taken group.Taken, seen ownership.TxnCommits) (note string, _ error) {
	var risk, remedy string
	mayPass := false
	switch {
	case !taken.NeedsMember:
		return "", nil
	case !seen.WithoutMember.IsZero():
		risk = fmt.Sprintf("transactional id %q commits to it without naming a member, which kcoord would refuse", seen.TransactionalID)
		remedy = membercheck.Exemption(id)
	case seen.WithMember.IsZero() && len(t.source.producers(id)) > 0:
		risk = "kcoord has not seen whether its transactions name a member, and would refuse those that do not"
		remedy = "try again after its next commit, or " + membercheck.Exemption(id)
		mayPass = len(taken.Members) > 0
	default:
		return "", nil
	}
	if t.Force {
		return "; " + risk, nil
	}
	err := fmt.Errorf("%s: %s; --force accepts the risk", risk, remedy)
	if mayPass {
		return "", notYet{err}
	}
	return "", err
}
