package txn

import (
	"fmt"

	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// String describes the event in one line, without its time.
func (ev Event) String() string {
	by, partitions := ev.By.Words(), max(ev.partitions, ev.Topics.Len())
	switch ev.Rule {
	case RuleInit:
		if ev.Before == state.NoProducer {
			return fmt.Sprintf("%s initialised the new id: %v", by, ev.After)
		}
		return fmt.Sprintf("%s initialised the id%s: %v, fencing %v", by, ev.times(), ev.After, ev.Before)
	case RuleInitAborts:
		return fmt.Sprintf("%s initialised the id%s: the open transaction of %v was aborted under %v", by, ev.times(), ev.Before, ev.After)
	case RuleTimeout:
		return fmt.Sprintf("the transaction of %v, of %s, took too long and was aborted under %v", ev.Before, by, ev.After)
	case RuleAdmin:
		return fmt.Sprintf("%s aborted the transaction of %v under %v", by, ev.Before, ev.After)
	case RuleAdminCommit:
		return fmt.Sprintf("%s committed the transaction of %v under %v", by, ev.Before, ev.After)
	case RuleAdminRetire:
		return fmt.Sprintf("%s retired the id, fencing %v", by, ev.Before)
	case RuleDoubtCommit:
		return fmt.Sprintf("%s committed the transaction of producer id %d, which was in doubt", by, ev.Before.ID)
	case RuleDoubtAbort:
		return fmt.Sprintf("%s aborted the transaction of producer id %d, which was in doubt", by, ev.Before.ID)
	case RuleRotated:
		return fmt.Sprintf("%s got the new producer %v, because %v has no next epoch", by, ev.After, ev.Before)
	case RuleRefused:
		return fmt.Sprintf("%s of %s as %v was refused%s: the producer is %v", ev.Request, by, ev.Before, ev.times(), ev.After)
	case RuleStale:
		return fmt.Sprintf("%s of %s as %v was refused%s: it came on connection %d, but a newer one was used before",
			ev.Request, by, ev.Before, ev.times(), ev.By.Conn)
	case RuleOffsetsRefused:
		return fmt.Sprintf("group %q refused the offsets of %s%s: %s", ev.Member.Group, by, ev.times(), ev.Member.words())
	case RuleEpochOver:
		return fmt.Sprintf("%s aborted the transaction of %v while records might still arrive%s: it must continue in its next epoch", by, ev.Before, ev.times())
	case RuleCommitEndsEpoch:
		return fmt.Sprintf("%s committed the transaction of %v while offsets might still arrive at the broker%s: it must continue in its next epoch", by, ev.Before, ev.times())
	case RuleLateRecord:
		return fmt.Sprintf("%v must continue in its next epoch%s: a partition had a late record, or kcoord may not ask it for one", ev.Before, ev.times())
	case RuleTaken:
		return fmt.Sprintf("the id was taken from the broker: its producer %v continues as %v", ev.Before, ev.After)
	case RuleGivenBack:
		return fmt.Sprintf("the id was given back to the broker: its producer %v continues as %v", ev.Before, ev.After)
	case RuleExpired:
		return fmt.Sprintf("the id expired, because its producer %v did not use it within transactional.id.expiration.ms", ev.Before)
	case RuleRetired:
		if partitions > 0 {
			return fmt.Sprintf("producer id %d was fenced, and its transaction is in doubt: run `kcoord txns in-doubt`", ev.Before.ID)
		}
		return fmt.Sprintf("producer id %d was fenced, because kcoord's data was restored, or does not match the brokers' partitions", ev.Before.ID)
	}
	return fmt.Sprintf("%d partitions were deleted before they got the markers of %v", partitions, ev.Before)
}

// Words describes a client. After a restart it may be unknown.
func (c Client) Words() string {
	switch {
	case c.isUnknown():
		return "a client that is unknown since the restart"
	case c.Principal == "" || c.Principal == "User:ANONYMOUS":
		return fmt.Sprintf("client %q at %s", c.ID, c.Host)
	}
	return fmt.Sprintf("client %q at %s (%s)", c.ID, c.Host, c.Principal)
}

func (c Client) isUnknown() bool { return c.ID == "" && c.Host == "" }

func (ev Event) times() string {
	if ev.Count == 1 {
		return ""
	}
	return fmt.Sprintf(" %d times", ev.Count)
}
