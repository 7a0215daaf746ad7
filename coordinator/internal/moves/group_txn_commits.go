package moves

import (
	"fmt"
	"strings"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/ownership"
)

// recentCommit is how long after a commit its application counts as running.
const recentCommit = 10 * time.Minute

// checkTxnCommits fails if kcoord would refuse the transactional commits of a group, which ends some clients. The broker's
// log does not show whether a commit named a member. Only the requests do, and kcoord forgets them in a restart or a
// failover. A running group must then commit again first. For any other group, the result is a note for the plan.
func checkTxnCommits(id string, s *source, taken group.Taken, seen ownership.TxnCommits) (note string, _ error) {
	if !taken.NeedsMember {
		return "", nil
	}
	logged := s.latestTxnCommit(id)
	switch {
	case time.Since(seen.WithoutMember) < recentCommit, !logged.IsZero() && seen.WithoutMember.After(seen.WithMember):
		return "", fmt.Errorf("transactional id %q commits to it without naming a member, which kcoord would refuse: %s", seen.TransactionalID, exemption(id))
	case !seen.WithoutMember.IsZero():
		return fmt.Sprintf("; transactional id %q has committed to the group without naming a member, and kcoord will refuse that: if it runs again, first %s",
			seen.TransactionalID, exemption(id)), nil
	case logged.IsZero(), !seen.WithMember.IsZero():
		return "", nil
	case len(taken.Members) > 0 && time.Since(logged) < recentCommit:
		return "", notYet{fmt.Errorf("kcoord has not seen whether its transactions name a member: try again after its next commit, or %s", exemption(id))}
	}
	return "; kcoord has not seen whether the group's transactions name a member, and will refuse those that do not " +
		"(as from aiokafka and kafkajs), unless transaction.offset.commit.legacy.groups allows them", nil
}

// exemption returns the step that lets a group commit without a member.
func exemption(id string) string {
	if id == "" || strings.Contains(id, ",") || strings.TrimSpace(id) != id { // the list cannot contain such a name
		return "set transaction.offset.commit.legacy=warn in each kcoord, and send SIGHUP"
	}
	return fmt.Sprintf("add %q to transaction.offset.commit.legacy.groups in each kcoord, and send SIGHUP", id+"=allow")
}
