package watcher

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/entity"
)

const (
	// The watcher switches to polls after a partition has disagreed with its coordinator maxDisagreements times, each within
	// disagreementMemory of the previous time.
	maxDisagreements   = 3
	disagreementMemory = 10 * time.Minute
	// Returning from polls to the log means reading the whole log. So the time before the next attempt doubles with each stall,
	// within these limits.
	minStall, maxStall = 30 * time.Second, time.Hour
)

var (
	errStalled   = errors.New("kcoord cannot follow __consumer_offsets")
	errDisagrees = errors.New("it repeatedly differs from the coordinators")
)

// health tracks the signs that a partition of __consumer_offsets does not reflect its coordinator's state. Both the session's
// goroutine and the sweeper's change it, so both must hold the lock.
type health struct {
	isSuspect     bool // the sweeper must soon compare the partition's groups with their coordinator
	failingSince  time.Time
	answeredAt    time.Time // when the coordinator first answered while reads of the partition were failing
	disagreements int       // the corrections in a row; see noteDisagreement
	disagreedAt   millis
	stalled       error // why the watcher must poll
}

// stall records why and where the watcher last gave up on the log although it had the right to read it: a partition kept failing,
// or kept disagreeing with its coordinator.
type stall struct {
	reason    error // nil after the return to the log
	topicID   [16]byte
	partition int32
	offset    int64
	began     time.Time
	pause     time.Duration // before the next attempt to read the log
}

// noteDisagreement counts one disagreement between a partition of __consumer_offsets and its coordinator. It does not count a
// difference that may already have existed at the previous disagreement. So one loss of records counts once, however many groups
// it affects.
//
// REQUIRES: mu held.
func (s *session) noteDisagreement(c *comparison, g *group) {
	p := c.partition
	switch {
	case s.now.since(p.disagreedAt) > disagreementMemory:
		p.disagreements = 0
		s.o.Log.Warn().Int32("partition", p.number).Str("group", g.id).
			Msg("a coordinator's offsets differ from __consumer_offsets, so kcoord corrects its copy")
	case g.askedAt < p.disagreedAt:
		return
	}
	p.disagreements, p.disagreedAt = p.disagreements+1, c.askedAt
	if p.disagreements >= maxDisagreements {
		p.stalled = errDisagrees
	}
}

// findStall looks for a partition of __consumer_offsets that cannot be read although its coordinator answers. Such a partition
// makes the watcher poll the coordinators instead. If the coordinator is down too, polling would not help. findStall runs on the
// sweeper's goroutine.
func (s *session) findStall(ctx context.Context) {
	var failing []*partition
	q := question{needsMembers: func(int, []cluster.Offset) bool { return false }}
	s.locked(func() {
		for _, p := range s.partitions {
			if p.err != nil && time.Since(p.failingSince) >= maxAge {
				failing, q.ids = append(failing, p), append(q.ids, nameIn(p.number, len(s.partitions)))
			}
		}
	})
	if len(failing) == 0 {
		return
	}
	for i, a := range s.ask(ctx, q) {
		p := failing[i]
		s.locked(func() {
			switch {
			case a.err != nil || p.err == nil:
				p.failingSince = time.Now()
			case p.answeredAt.Before(p.failingSince): // an outage may just have ended, so give the log time for one more read
				p.answeredAt = time.Now()
			case time.Since(p.answeredAt) > requestTimeout:
				p.stalled = p.err
			}
		})
	}
}

// nameIn makes up a group id that hashes to the given partition.
func nameIn(partition int32, partitions int) string {
	for i := 0; ; i++ {
		if id := fmt.Sprint(testGroup, "-", i); entity.Partition(id, partitions) == partition {
			return id
		}
	}
}

// pollIfStalled makes the watcher poll the coordinators instead of reading __consumer_offsets, if a partition of that topic has
// stalled.
func (s *session) pollIfStalled(ctx context.Context) error {
	found := stall{topicID: s.progress.topicID, began: time.Now(), pause: minStall}
	s.readLocked(func() {
		for _, p := range s.partitions {
			if p.stalled != nil {
				found.reason, found.partition, found.offset = fmt.Errorf("%w: %w", errStalled, p.stalled), p.number, p.Offset
			}
		}
	})
	if found.reason == nil {
		return nil
	}
	if time.Since(s.stall.began) < 2*maxStall {
		found.pause = min(2*s.stall.pause, maxStall)
	}
	s.stall = found
	return s.usePolls(ctx, found.reason)
}

// isOver reports whether the watcher should stop polling and read __consumer_offsets again. That requires a test read to get past
// the offset at which the partition stalled.
func (t stall) isOver(ctx context.Context, b Brokers, topic topiclog.Topic) bool {
	switch {
	case time.Since(t.began) < t.pause, topic.Partitions == 0:
		return false
	case topic.ID() != t.topicID, int(t.partition) >= topic.Partitions:
		return true
	case topic.Leader(t.partition).Node < 0:
		return false
	}
	part := &topiclog.Part{Partition: t.partition, From: t.offset}
	topic.Tail(ctx, b, []*topiclog.Part{part})
	return part.Err == nil && (len(part.Batches) > 0 || part.IsTruncated || !errors.Is(t.reason, errDisagrees))
}
