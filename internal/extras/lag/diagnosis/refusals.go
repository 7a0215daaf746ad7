package diagnosis

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/text/shell"
)

const (
	// minRefusals is how many commits must be refused before the refusals count as lasting. A fenced zombie producer stops after
	// fewer.
	minRefusals = 3
	// refusalGrace is how long kcoord must have refused a group's commits before it reports them. During that time, another
	// instance of the application may still commit the same partitions. staleGrace applies to commits from a stale member, whose
	// refusals must also outlast a rebalance.
	refusalGrace, staleGrace = 5 * time.Second, longRebalance
)

// isRefused reports whether kcoord keeps refusing the group's transactional commits, or withholds the group's offsets from its
// consumers. The few refusals of a zombie producer do not count.
func (f *Facts) isRefused(now time.Time) bool {
	r := &f.Refusals
	switch {
	case r.Cause == 0, r.HasResumed:
		return false
	case r.IsHeld:
		return true
	case r.Cause == membercheck.StaleMember:
		return r.Count >= minRefusals && r.Last.Sub(r.Since) >= staleGrace && now.Sub(r.Last) < membercheck.MaxStalePause
	case now.Sub(r.Last) >= maxAbsence:
		return IsStalled(f, now) && !f.Committed.After(r.Last)
	case IsStalled(f, now): // no minimum number of refusals applies here, because a single one can make the application exit
		return true
	case r.Count >= minRefusals, r.HasNoOffset && f.Members == 0: // not a zombie producer: a zombie stops after fewer refusals, and its successor joins or commits
		return now.Sub(r.Since) >= refusalGrace
	}
	return r.HasNoOffset && now.Sub(r.Since) >= f.late() // IsStalled cannot detect a group without an offset, so check how long ago the refusals began
}

func (f *Facts) explainRefusals() (text, command string) {
	r := &f.Refusals
	commits := count(r.Count, "transactional commit")
	latest := fmt.Sprintf("the last one from %s (transactional id %q)", Client{r.By.ID, r.By.Host}, r.By.TransactionalID)
	if r.Cause == membercheck.StaleMember {
		text = fmt.Sprintf("cannot commit: kcoord has refused %s of a member or generation that is not current (%s), %s. "+
			"Stop that instance, or let it get the consumer's group metadata again for each transaction.", commits, kerr.TypedErrorForCode(r.Code).Message, latest)
		return text, shell.Command("kcoord groups history %s", f.Group)
	}
	refused := fmt.Sprintf("kcoord has refused %s without a member (transaction.offset.commit.legacy), %s.", commits, latest)
	text = "needs a cure: " + refused
	if r.IsHeld {
		text = "is held, and needs a cure: " + refused + " An auto-commit may have passed their records, so consumers wait for their offsets."
	}
	return text + " Stop the application first.", membercheck.CureCommand(f.Group)
}

// explainPastRefused returns the text and the suggested command for the finding WentPastRefused. The argument where names a
// partition, or is empty.
func explainPastRefused(group, where string) (text, command string) {
	return "may have skipped the records of refused commits" + where + ". kcoord cannot tell whether the application has processed them.", membercheck.CureCommand(group)
}
