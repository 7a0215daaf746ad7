package moves

import (
	"errors"
	"fmt"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/membercheck"
	"github.com/kcoord/kcoord/internal/ownership"
)

// The broker accepts commits without a member. So a give-back lifts kcoord's refusals, and kcoord cannot guard the next commit.
const refusedRisk = "kcoord has refused its transactional commits, and if its application still runs, it can skip the input of these transactions after the move"

// checkRefused fails if a refused application may still run. For a forced give-back, the result is a note for the plan instead.
func checkRefused(status ownership.Status, d group.Drained, force bool) (note string, _ error) {
	var members []membercheck.Fingerprint
	for _, mb := range d.Members {
		members = append(members, membercheck.FingerprintOf(mb.MemberID))
	}
	switch {
	case !membercheck.Decode(status.Records[membercheck.Label]).MayRun(members):
		return "", nil
	case force:
		return "; " + refusedRisk, nil
	}
	return "", errors.New(refusedRisk + ": stop the application first, and then give the group back with --force")
}

// allRefusals is the Move.Accepted of a forced give-back whose plan has named the risk.
const allRefusals = "all refusals"

// latestRefusal identifies the latest refusal of a group. It is empty if no records were refused.
func latestRefusal(status ownership.Status) string {
	refused := membercheck.Decode(status.Records[membercheck.Label])
	for _, p := range refused.All {
		if p.HasRecords() {
			return fmt.Sprint("the refusal at ", refused.At)
		}
	}
	return ""
}

// checkRefusedSince fails for a refusal that the plan of a give-back has not accepted.
func checkRefusedSince(status ownership.Status, move ownership.Move) error {
	latest := latestRefusal(status)
	if latest == "" || move.Accepted == latest || move.Accepted == allRefusals {
		return nil
	}
	return errors.New(refusedRisk + ": stop the application first")
}
