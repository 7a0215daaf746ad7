package evidence

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// clockTolerance is how far the clock of a producer may be ahead without raising doubt.
const clockTolerance = 10 * time.Second

// Case contains the facts about one transactional id.
type Case struct {
	Logged txn.Explanation
	Seen   []marker.PartitionState
	// Unseen are the partitions of the logged transaction that did not describe their producers.
	Unseen txn.Topics
	// Now is the time of the brokers' answers.
	Now time.Time
}

func (c *Case) status() state.Status {
	s, _ := state.StatusOf(c.Logged.Status)
	return s
}

func (c *Case) some(matches func(marker.PartitionState) bool) bool {
	return slices.ContainsFunc(c.Seen, matches)
}

func (c *Case) isLogged(p marker.PartitionState) bool {
	return c.Logged.Topics.Has(p.Topic, p.Partition)
}

// LatestEpoch returns the highest epoch that a partition has seen.
func (c *Case) LatestEpoch() txn.Epoch {
	latest := state.NoEpoch
	for _, p := range c.Seen {
		latest = max(latest, p.Epoch)
	}
	return latest
}

// ProvesRestore reports whether a partition has seen an epoch that this log cannot have used.
//
// The markers of an abort of version 1 may have the next epoch, and a downgrade removes that fact from the record. So
// the next epoch proves nothing unless it has records.
func (c *Case) ProvesRestore() bool {
	mayBeAbort := c.Logged.Version == 0 && c.status() != state.Empty
	return c.some(func(p marker.PartitionState) bool {
		return p.Epoch > c.Logged.Latest && (!mayBeAbort || p.HasRecords || p.Epoch-1 > c.Logged.Producer.Epoch)
	})
}

// EndedEpoch reports whether the markers of the logged abort had the next epoch, although its record does not say so.
func (c *Case) EndedEpoch() bool {
	return c.status().Aborted() && c.LatestEpoch() > c.Logged.Latest && !c.ProvesRestore()
}

// SuggestsRestore reports whether the log may lack transactions of this producer. Without ProvesRestore, that says
// nothing about other producers.
func (c *Case) SuggestsRestore() bool {
	if c.LatestEpoch() > c.Logged.Latest {
		return !c.EndedEpoch()
	}
	return c.status() == state.PrepareCommit && c.some(func(p marker.PartitionState) bool {
		return p.IsOpen && p.Epoch == c.Logged.Latest && (c.Logged.Version >= 2 || c.looksNewer(p))
	})
}

// looksNewer reports whether a partition's latest record seems to be written after the logged record. A time in the
// future is not the time of a write.
func (c *Case) looksNewer(p marker.PartitionState) bool {
	return p.Last.After(c.Logged.Updated.Add(clockTolerance)) && !p.Last.After(c.Now)
}

// WasExamined reports whether an earlier comparison has retired the producer id. Its remaining transactions are in doubt.
func (c *Case) WasExamined() bool {
	return c.Logged.Producer.Epoch.Fences() && c.status() != state.Empty
}

// Unlogged returns the partitions that have an open transaction, and are not part of the logged one. If the log is
// complete, their records arrived after their marker.
func (c *Case) Unlogged() txn.Topics {
	var topics []txn.Topic
	for _, p := range c.Seen {
		if p.IsOpen && !c.isLogged(p) {
			topics = append(topics, topicOf(p))
		}
	}
	return state.TopicsOf(topics...)
}

func topicOf(p marker.PartitionState) txn.Topic {
	return txn.Topic{Name: p.Topic, Partitions: []int32{p.Partition}}
}
