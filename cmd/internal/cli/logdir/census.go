package logdir

import (
	"math"
	"slices"

	"github.com/kcoord/kcoord/coordinator"
)

const (
	defaultPartitions = 50 // Kafka's default for __consumer_offsets and __transaction_state
	maxPartitions     = 10_000
	// Census estimates the number of partitions from a greatest common divisor, which gets more reliable with each id. The
	// divisor is the right number in 96 % of all cases after fewNames ids, and in 99.97 % after manyNames ids.
	fewNames, manyNames = 5, 12
)

// Census finds out how many partitions a coordinator's topic has, because the log folders do not store that number. A group or
// transactional id is stored in partition p = hash % n, where n is the number of partitions. So n divides hash-p for every id,
// and Census takes the greatest common divisor of these differences. The zero value is ready for use.
type Census struct {
	divisor int      // the greatest common divisor of the differences between hash and partition
	names   []string // the distinct ids seen so far, at most manyNames
}

// Add notes that a partition contains a group or transactional id.
func (c *Census) Add(name string, partition int32) {
	difference := int(coordinator.ShardOf(name, math.MaxInt32)) - int(partition)
	for difference = max(difference, -difference); difference != 0; {
		c.divisor, difference = difference, c.divisor%difference
	}
	if len(c.names) < manyNames && !slices.Contains(c.names, name) {
		c.names = append(c.names, name)
	}
}

// Partitions returns the most likely number of partitions of the topic. The argument found lists the partitions that the folders
// contain, and must not be empty.
func (c *Census) Partitions(found []Partition) int {
	least := int(found[len(found)-1][0].Partition) + 1
	switch {
	case len(c.names) < manyNames && c.divisor%defaultPartitions == 0 && least <= defaultPartitions:
		return defaultPartitions
	case len(c.names) >= fewNames && c.divisor >= least && c.divisor <= maxPartitions:
		return c.divisor
	}
	for n := least; n <= maxPartitions; n++ {
		if c.divisor%n == 0 {
			return n
		}
	}
	return least
}

// Missing returns the partition numbers below count that are not in found. It stops at maxPartitions, because no real topic has
// more.
func Missing(found []Partition, count int) (missing []int32) {
	for n := range int32(min(count, maxPartitions)) {
		if !slices.ContainsFunc(found, func(p Partition) bool { return p[0].Partition == n }) {
			missing = append(missing, n)
		}
	}
	return missing
}
