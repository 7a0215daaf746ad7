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
	case now.Sub(r.Last) >= maxAbsence:
		return IsStalled(f, now) && !f.Committed.After(r.Last)
	case IsStalled(f, now): // one refusal can end an application
		return true
	case r.Count >= minRefusals:
		return now.Sub(r.Since) >= refusalGrace
	}
	return r.HasNoOffset && now.Sub(r.Since) >= f.late() // without an offset, the group cannot count as stalled
}

func (f *Facts) explainRefusals() (text, command string) {
	r := &f.Refusals
	text = fmt.Sprintf("cannot commit: kcoord has refused %s, the last one from %s (transactional id %q). ",
		count(r.Count, "transactional commit"), Client{r.By.ID, r.By.Host}, r.By.TransactionalID)
	switch r.Cause {
	case membercheck.NoMember:
		text += "It named no member of the group. "
	case membercheck.NotRestarted:
		text += "The group is now exempt from transaction.offset.commit.legacy, but the application may have gone past the refused records. "
	default:
		text += fmt.Sprintf("It named a member or generation that is not current (%s). ", kerr.TypedErrorForCode(r.Code).Message)
	}
	text += r.Cause.Advice(f.Group) + "."
	if r.HasNoOffset {
		text += fmt.Sprintf(" The group has no offset for %s. If it uses auto.offset.reset=latest, set its offsets before the next start, with kcoord offsets reset.", r.Partition)
	}
	return text, shell.Command("kcoord groups history %s", f.Group)
}

// explainPastRefused explains an accident of the kind WentPastRefused.
func (r *Reset) explainPastRefused() string {
	if r.Forward == 0 {
		return "has committed its first offsets after refused ones, and kcoord cannot tell whether it has read the refused records again. " +
			"Nothing is missing if the application was restarted with auto.offset.reset=earliest. Otherwise stop it, and go back with kcoord offsets reset"
	}
	return fmt.Sprintf("has committed past refused offsets, and may have skipped up to %s. kcoord cannot tell whether the application has read them again. "+
		"Nothing is missing if it was restarted between the last refusal and this commit. Otherwise stop it, and go back to the last accepted offsets", records(r.Forward))
}
