package moves

import (
	"fmt"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// checkTxnCommits fails if kcoord might refuse the transactional commits of a group after taking it over, because they name no
// member. Some clients stop after such a refusal. With force, checkTxnCommits returns a warning for the plan instead of an error.
//
// The broker's log does not show whether a commit named a member, so kcoord relies on the requests that it has forwarded. It
// forgets them in a restart or a failover. The group must then commit again before kcoord can take it over.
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
