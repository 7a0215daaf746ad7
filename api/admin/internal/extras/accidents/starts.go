package accidents

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// seenStart is a log start offset, and the time at which kcoord first saw that offset.
type seenStart struct {
	offset  int64
	topicID [16]byte
	since   time.Time
}

// ForgetOtherStarts forgets the log start offsets of all topics that are not in logs.
func (t *Tracker) ForgetOtherStarts(logs lag.Ranges) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.starts, func(p entity.TopicPartition, _ seenStart) bool { return logs[p.Topic] == nil })
}

// RememberStarts stores the current log start offsets of some partitions.
func (t *Tracker) RememberStarts(logs lag.Ranges) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, partitions := range logs {
		for n, log := range partitions {
			p := entity.PartitionOf(topic, n)
			if seen := t.starts[p]; log.Start > 0 && (seen.offset != log.Start || seen.topicID != log.TopicID) {
				t.starts[p] = seenStart{log.Start, log.TopicID, now}
			}
		}
	}
}

// compareCommits finds the recent commits that may have skipped deleted records, because they moved an offset past the log start
// offset. It stores these log start offsets in the history. If the brokers do not answer for a commit, the next round checks it
// again.
//
// REQUIRES: roundLock held.
func (t *Tracker) compareCommits(ctx context.Context, m *term) {
	m.commits = slices.DeleteFunc(m.commits, func(w history.Written) bool { return time.Since(w.At) >= history.RecentCommit })
	if len(m.commits) == 0 {
		m.commits = nil // frees the array, which a burst of commits may have made large
		return
	}
	const mostDecoded = 1024 // commits that are decoded at once; limits the memory during a burst
	logs, kept := newLogCache(t.brokers, nil), m.commits[:0]
	for commits := range slices.Chunk(m.commits, mostDecoded) {
		kept = append(kept, t.compareSome(ctx, m, commits, logs)...)
	}
	clear(m.commits[len(kept):])
	m.commits = kept
}

// compareSome does the work of compareCommits for one chunk of commits. It returns the commits that compareCommits must check
// again later.
func (t *Tracker) compareSome(ctx context.Context, m *term, commits []history.Written, cache *inspect.RangeCache) (left []history.Written) {
	events, topics := make([]history.Event, len(commits)), map[string]bool{}
	for i, w := range commits {
		events[i], _ = history.DecodeEvent([]byte(w.Commit))
		for _, c := range events[i].Changes {
			if mayPassStart(c) {
				topics[c.Topic] = true
			}
		}
	}
	logs, err := cache.SharedRanges(ctx, slices.Collect(maps.Keys(topics)))
	isUnknown := func(c history.Change) bool {
		_, isKnown := logs[c.Topic][c.Partition]
		return err != nil && !isKnown && mayPassStart(c)
	}
	for i, w := range commits {
		isDone := !slices.ContainsFunc(events[i].Changes, isUnknown)
		if passed := t.passedStarts(&events[i], logs); len(passed) > 0 {
			isDone = m.node.AddLogStarts(ctx, w.Key, passed) == nil
		}
		if !isDone {
			left = append(left, w)
		}
	}
	return left
}

// mayPassStart reports whether a change of an offset may have skipped deleted records. It ignores a step over a single offset,
// which is usually a transaction marker. It also ignores the topics that Kafka Streams purges.
func mayPassStart(c history.Change) bool {
	return c.Before.Offset >= 0 && c.After.Offset > c.Before.Offset+1 && !restore.IsPurged(c.Topic)
}

// passedStarts returns the log start offsets that a commit has moved the group past. The ranges in logs were read after the
// commit.
func (t *Tracker) passedStarts(e *history.Event, logs lag.Ranges) (passed []history.LogStart) {
	const slack = 2 * time.Second // allows for the broker's clock, and for the time until a transaction's marker is written
	heldUntil := e.At.Add(-slack)
	if e.Source == history.BrokerPoll {
		heldUntil = e.Since
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range e.Changes {
		log, isKnown := logs[c.Topic][c.Partition]
		if !isKnown || !mayPassStart(c) || restore.IsOtherTopic(c.Before.TopicID, log.TopicID) {
			continue
		}
		passes := func(start int64) bool { return c.Before.Offset+1 < start && start <= c.After.Offset }
		s := history.LogStart{Topic: c.Topic, Partition: c.Partition, Commit: e.At, Offset: log.Start}
		switch seen := t.starts[entity.PartitionOf(c.Topic, c.Partition)]; {
		case passes(seen.offset) && seen.topicID == log.TopicID && seen.since.Before(heldUntil):
			s.Offset, s.WasSeenBefore = seen.offset, true
		case !passes(log.Start):
			continue
		// The following two cases do not prove that records were skipped. If the log starts exactly at the new offset, the
		// application may have deleted the records itself after it committed. If the event comes from a poll of the broker, it
		// can cover many rounds of committing and deleting.
		case log.Start == c.After.Offset, e.Source == history.BrokerPoll && c.Committer <= history.SameCommitter:
			continue
		}
		passed = append(passed, s)
	}
	return passed
}
