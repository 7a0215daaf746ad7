package moves

import (
	"errors"
	"fmt"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/membercheck"
	"github.com/kcoord/kcoord/internal/ownership"
)

// The broker accepts commits without a member. So a give-back lifts kcoord's refusals, and kcoord cannot guard the next commit.
const refusedRisk = "kcoord has refused its transactional commits, and if its application still runs, the broker lets it skip those records"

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

// allRefusals is the Move.Accepted of a forced give-back.
const allRefusals = "all refusals"

// acceptedRefusals returns the Move.Accepted of a give-back that has passed checkRefused.
func acceptedRefusals(status ownership.Status, force bool) string {
	if force {
		return allRefusals
	}
	return latestRefusal(status)
}

// latestRefusal identifies the latest refusal of a group, if there is one. The count alone could repeat, because it ends with its record.
func latestRefusal(status ownership.Status) string {
	refused := membercheck.Decode(status.Records[membercheck.Label])
	if refused.Count == 0 {
		return ""
	}
	return fmt.Sprintf("refusal %d at %d", refused.Count, refused.At)
}

// checkRefusedSince fails if a commit was refused after the plan of a give-back that is not forced.
func checkRefusedSince(status ownership.Status, move ownership.Move) error {
	if move.Accepted == allRefusals || move.Accepted == latestRefusal(status) {
		return nil
	}
	refused := membercheck.Decode(status.Records[membercheck.Label])
	refused.Members = nil // the give-back has removed them
	if refused.MayRun(nil) {
		return errors.New(refusedRisk + ": stop the application first")
	}
	return nil
}
