package diagnosis

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/membercheck"
	"github.com/kcoord/kcoord/internal/shell"
)

const (
	// minRefusals is more than a fenced zombie needs to notice its fate.
	minRefusals = 3
	// Within these times, another instance may commit the same partitions. A stale member must also outlast a rebalance.
	refusalGrace, staleGrace = 5 * time.Second, longRebalance
)

// isRefused reports whether the refusals of the group's commits last.
func (f *Facts) isRefused(now time.Time) bool {
	r := &f.Refusals
	switch {
	case r.Cause == 0:
		return false
	case r.Cause == membercheck.StaleMember:
		return r.Count >= minRefusals && r.Last.Sub(r.Since) >= staleGrace && now.Sub(r.Last) < membercheck.MaxStalePause
	case r.Cause == membercheck.NotReread:
		return now.Sub(r.Since) >= f.late() && now.Sub(r.Since) < maxAbsence
	case now.Sub(r.Last) >= maxAbsence:
		return IsStalled(f, now) && !f.Committed.After(r.Last)
	case IsStalled(f, now): // one refusal can end an application
		return true
	case r.Count >= minRefusals, r.HasNoOffset && f.Members == 0: // a zombie would have a successor
		return now.Sub(r.Since) >= refusalGrace
	}
	return r.HasNoOffset && now.Sub(r.Since) >= f.late() // without an offset, the group cannot count as stalled
}

func (f *Facts) explainRefusals() (text, command string) {
	const memberCheck = "kcoord groups member-check" // it lists the steps one by one
	r := &f.Refusals
	command = shell.Command("kcoord groups history %s", f.Group)
	if r.Cause == membercheck.NotReread {
		return fmt.Sprintf("commits again, but has not committed the refused records of %s, where it has no offset. %s", r.Partition, r.Advice(f.Group)), command
	}
	text = fmt.Sprintf("cannot commit: kcoord has refused %s, the last one from %s (transactional id %q). ",
		count(r.Count, "transactional commit"), Client{r.By.ID, r.By.Host}, r.By.TransactionalID)
	switch r.Cause {
	case membercheck.NoMember:
		text += "It named no member of the group. "
		command = memberCheck
	case membercheck.NotRestarted:
		text += "The group is now exempt from transaction.offset.commit.legacy, but the application may have gone past the refused records. "
		command = memberCheck
	default:
		text += fmt.Sprintf("It named a member or generation that is not current (%s). ", kerr.TypedErrorForCode(r.Code).Message)
	}
	return text + r.Advice(f.Group), command
}

// PastRefused describes a commit that may have skipped the records of refused ones.
type PastRefused struct {
	IsTransactional bool
	WithoutOffset   int // the partitions that had no offset before
}

func (r *Reset) explainPastRefused() string {
	text := "has committed past refused offsets, and kcoord cannot tell whether it has processed their records"
	if r.Forward > 0 {
		text += ". It may have skipped up to " + records(r.Forward)
	}
	restarted := "restarted"
	if n := r.PastRefused.WithoutOffset; n > 0 {
		text += fmt.Sprintf(". It had no offset in %s. An undo takes such a partition back to the start of the log", partitions(n))
		restarted += " with auto.offset.reset=earliest"
	}
	if !r.PastRefused.IsTransactional {
		return text + ". The commit was outside a transaction, like an auto-commit. Stop the application, and undo the commit"
	}
	return text + fmt.Sprintf(". Nothing is missing if the application was %s between the last refusal and this commit. Otherwise stop it, and undo the commit", restarted)
}
