package topicids

import (
	"hash/maphash"
	"sync"

	"github.com/kcoord/kcoord/coordinator/group"
)

// A tool or a job can recreate a topic and at once commit a higher offset for it, without a fetch. Unless kcoord asks the brokers
// for the topic's id, that commit counts for the old topic, and is deleted with it. Asking for each commit would double its
// latency. So kcoord asks only at a connection's first commit for each group and topic.

// committersPerGeneration is the maximum size of each of the two sets in committers. It limits their memory to about 5 MB.
// Forgetting a committer only costs one more request to the brokers.
const committersPerGeneration = 100_000

// A committer is a connection that commits a group's offsets of one topic.
type committer struct {
	connection   uint64
	group, topic string
}

// committers has the hashes of the committers whose topics were verified. It is safe for concurrent use.
type committers struct {
	seed maphash.Seed

	mu            sync.RWMutex
	recent, older map[uint64]struct{}
}

func newCommitters() committers {
	return committers{seed: maphash.MakeSeed(), recent: map[uint64]struct{}{}}
}

// missing returns a committer for each topic in a commit whose topic id was not yet verified for this connection and group. It
// returns none if the request is not a commit.
func (c *committers) missing(connection uint64, req group.Request) (missing []committer) {
	check := func(group, topic string) {
		if one := (committer{connection, group, topic}); !c.has(one) {
			missing = append(missing, one)
		}
	}
	switch r := req.(type) {
	case group.Commit:
		for i := range r.Topics {
			check(r.Group, r.Topics[i].Topic)
		}
	case group.TxnCommit:
		for i := range r.Topics {
			check(r.Group, r.Topics[i].Topic)
		}
	}
	return missing
}

func (c *committers) has(one committer) bool {
	hash := maphash.Comparable(c.seed, one)
	c.mu.RLock()
	_, isRecent := c.recent[hash]
	if isRecent {
		c.mu.RUnlock()
		return true
	}
	_, isOlder := c.older[hash]
	c.mu.RUnlock()
	if isOlder {
		c.add([]committer{one})
	}
	return isOlder
}

// add remembers verified committers. It ignores the connection 0, which stands for all callers without a connection.
func (c *committers) add(verified []committer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, one := range verified {
		if one.connection == 0 {
			continue
		}
		if len(c.recent) == committersPerGeneration {
			c.recent, c.older = map[uint64]struct{}{}, c.recent
		}
		c.recent[maphash.Comparable(c.seed, one)] = struct{}{}
	}
}
