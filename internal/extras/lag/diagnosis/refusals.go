package diagnosis

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

const (
	// minRefusals is how many commits of stale members must be refused before the refusals count as lasting. A fenced zombie
	// producer stops after fewer.
	minRefusals = 3
	// staleGrace is how long kcoord must have refused such commits before it reports them. They must outlast a rebalance.
	staleGrace = longRebalance
)

// isRefused reports whether the group needs a cure, or kcoord keeps refusing the commits of a stale member.
func (f *Facts) isRefused(now time.Time) bool {
	r := &f.Refusals
	if r.Cause == membercheck.StaleMember {
		return r.Count >= minRefusals && r.Last.Sub(r.Since) >= staleGrace && now.Sub(r.Last) < membercheck.MaxStalePause
	}
	return r.Cause != 0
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
	text = fmt.Sprintf("needs a cure: kcoord has refused %s without a member (transaction.offset.commit.legacy), %s. "+
		"Until the cure, only members' transactions can commit for %s, and consumers may wait. Stop the refused application first.",
		commits, latest, table.FirstNames(r.Topics, 3))
	return text, membercheck.CureCommand(f.Group)
}
