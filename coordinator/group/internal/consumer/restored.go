package consumer

// After a restore or a downgrade, the first member of a group gets an epoch that is computed from the clock. The computed value
// grows by one each millisecond.
//
// The purpose is to avoid epochs that were used before. A member keeps its id when it joins again, so only its epoch marks a late
// commit as stale. But a restored log does not show which epochs were used after the backup. That log may even lack the group, or
// may have been restored before. A downgrade deletes the group's epoch too.
//
// The computed epochs wrap after 140 minutes. That is safe, because a commit with a higher epoch than the member's is refused too.
const (
	firstClockEpoch = 1 << 22 // higher than the epoch of a group that has counted up from 1
	clockEpochs     = 1 << 23 // leaves 2^22 epochs before firstLargeEpoch
	// maxAheadOfClock is small, because after a wrap a backup's epoch can be ahead of the clock by chance. The group then goes on
	// from that epoch. That happens to one old group in 32,768.
	maxAheadOfClock = 1 << 8
)

// firstLargeEpoch is the lowest epoch whose first byte is not zero. librdkafka reads the member id in the response to a heartbeat
// up to a zero byte, and the epoch follows that id. So it misreads its id if the epoch is large.
const firstLargeEpoch = 1 << 24

// unusedEpoch returns the epoch from which a group continues when its first member joins. Normally that is the current epoch. If
// a restore or a downgrade has removed records, it returns an epoch that is computed from the clock, unless the current epoch is
// slightly ahead of that one.
func (s *Step) unusedEpoch(current int32) int32 {
	if !s.WasRestored() {
		return current
	}
	epoch := firstClockEpoch + int32(s.Now.UnixMilli()%clockEpochs)
	if current >= epoch && current-epoch < maxAheadOfClock { // after a burst of rebalances, the group's epoch can be ahead of the epoch that the clock gives
		return current
	}
	return epoch
}

// skipUsedEpochs prepares an empty group for its first member.
func (g *Group) skipUsedEpochs() {
	epoch := g.s.unusedEpoch(g.meta.Epoch)
	if epoch != g.meta.Epoch {
		g.putEpoch(epoch, g.meta.MetadataHash)
		g.putTargetEpoch(epoch, 0)
	}
}
