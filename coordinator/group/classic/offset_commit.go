package classic

import "time"

// MayCommit checks the member that commits offsets. While the group waits for the assignments of a rebalance, only
// transactional commits are allowed. They are safe, because the next member that gets the partitions waits for the end
// of the transaction.
func (g *Group) MayCommit(memberID string, instance *string, generation int32, transactional bool) int16 {
	hasMember := generation >= 0 || memberID != "" || instance != nil
	switch {
	case generation < 0 && g.state == empty:
		return none // the commit is from an operator, or from a consumer that chooses its partitions itself
	case !hasMember && transactional:
		return none // the commit is from an old client; the state machine applies its LegacyPolicy
	case !hasMember:
		return unknownMemberID
	}
	_, code := g.check(memberID, instance)
	switch {
	case code != none:
		return code
	case generation != g.generation:
		return illegalGeneration
	case g.state == completingRebalance && !transactional:
		return rebalanceInProgress // the member commits again after it has synced
	}
	return none
}

// RetentionStart returns when the retention time of an offset starts: when it was committed, or when the group became
// empty if that is later (KIP-211). The result paused is true if no offset may expire now, because the group
// rebalances or its topics are not known.
func (g *Group) RetentionStart(committed time.Time) (start time.Time, paused bool) {
	switch {
	case g.state != empty:
		return committed, g.protocolType != "" && (g.state != stable || !g.topicsKnown)
	case g.since.After(committed):
		return g.since, false
	}
	return committed, false
}
