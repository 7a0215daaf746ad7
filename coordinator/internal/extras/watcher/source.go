package watcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	sourceLog, sourcePoll = history.BrokerLog, history.BrokerPoll

	// refreshInterval is the time between two lookups of the partitions' leaders. The lookups must be periodic, because a broker
	// that is no longer the leader may keep answering without an error.
	refreshInterval = 10 * time.Second
	// maxUndecided is how long a watcher that has never read the log keeps trying to read it, before it polls instead.
	maxUndecided = 10 * time.Second
)

// errNoRecords is normal in a new cluster. It also occurs with services that keep their offsets elsewhere.
var errNoRecords = errors.New("the brokers have no records in __consumer_offsets")

// errFewerPartitions means that the brokers have listed fewer partitions than the topic is known to have. Their answer must be
// stale, because a topic never loses partitions.
var errFewerPartitions = errors.New("the brokers list only some partitions of __consumer_offsets")

// isLasting reports whether a retry would not help to read the log, so that the watcher should poll.
func isLasting(err error) bool {
	e, isKafkas := errors.AsType[*kerr.Error](err)
	isFinalCode := isKafkas && !e.Retriable && e != kerr.OffsetOutOfRange && e != kerr.UnknownServerError
	return isFinalCode || errors.Is(err, topiclog.ErrDenied) || errors.Is(err, cluster.ErrUnsupported) ||
		errors.Is(err, errNoRecords) || errors.Is(err, errStalled) || errors.Is(err, cluster.ErrBehindKcoord)
}

// refresh finds the leaders of __consumer_offsets, and chooses between reading that log and polling.
func (s *session) refresh(ctx context.Context) error {
	topic, err := s.open(ctx)
	s.began = cmp.Or(s.began, time.Now())
	s.refreshAt = time.Now().Add(refreshInterval)
	_, isAnswer := errors.AsType[*kerr.Error](err)
	isHopeless := (isAnswer || topic.Partitions > 0) && time.Since(s.began) >= maxUndecided
	if !isAnswer && topic.Partitions == 0 && err != nil && !s.isDecided {
		s.began = time.Time{} // the brokers are down, so this time does not count towards maxUndecided
	}
	switch hasRead := s.progress.source == sourceLog; {
	case err == nil:
		return s.useLog(ctx, topic)
	case isLasting(err) && !(hasRead && errors.Is(err, errNoRecords)), !hasRead && isHopeless, s.progress.source == sourcePoll:
		return s.usePolls(ctx, err)
	}
	s.refreshAt = time.Now().Add(tick)
	s.locked(func() { s.failure = err })
	return nil
}

// open returns the topic if it can be read.
func (s *session) open(ctx context.Context) (topiclog.Topic, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	topic, err := topiclog.Open(ctx, s.o.Brokers, entity.Topic(entity.Group))
	if isSame := topic.ID() != [16]byte{} && topic.ID() == s.progress.topicID; err == nil && isSame && topic.Partitions < len(s.partitions) {
		return topic, errFewerPartitions
	}
	if err == nil && s.stall.reason != nil && !s.stall.isOver(ctx, s.o.Brokers, topic) {
		return topic, s.stall.reason
	}
	isRefused := slices.ContainsFunc(s.partitions, func(p *partition) bool { return isLasting(p.err) })
	isKnownReadable := topic.Partitions > 0 && s.progress.source == sourceLog && !isRefused
	if err != nil || isKnownReadable {
		return topic, err
	}
	byLeader := map[int32][]*topiclog.Part{}
	for p := range int32(topic.Partitions) {
		if leader := topic.Leader(p).Node; leader < 0 {
			err = errNoLeader
		} else {
			byLeader[leader] = append(byLeader[leader], &topiclog.Part{Partition: p})
		}
	}
	// If an earlier read has reached a kcoord sidecar instead of a broker, ask all brokers. Some brokers may have a sidecar and
	// others not. So if only one were asked, the choice between reading the log and polling would depend on which one.
	asksAll, hasRecords := s.hasMetKcoord(), false
	for _, parts := range byLeader {
		topic.Tail(ctx, s.o.Brokers, parts)
		for _, part := range parts {
			switch {
			case errors.Is(part.Err, cluster.ErrBehindKcoord): // the error is not specific to this partition
				return topic, cluster.ErrBehindKcoord
			case isLasting(part.Err):
				return topic, part.Err
			case part.Err == nil && part.End > 0:
				if !asksAll {
					return topic, nil
				}
				hasRecords = true
			}
			err = cmp.Or(err, part.Err)
		}
	}
	if hasRecords {
		return topic, nil
	}
	return topic, cmp.Or(err, errNoRecords)
}

// hasMetKcoord reports whether a read of the log has reached a kcoord in front of a broker, instead of the broker.
func (s *session) hasMetKcoord() bool {
	return errors.Is(s.reason, cluster.ErrBehindKcoord) ||
		slices.ContainsFunc(s.partitions, func(p *partition) bool { return errors.Is(p.err, cluster.ErrBehindKcoord) })
}

// useLog makes the watcher read __consumer_offsets instead of polling. If it already reads that topic, useLog only updates the
// topic's partitions and their leaders.
func (s *session) useLog(ctx context.Context, topic topiclog.Topic) error {
	wasRecreated := restore.IsOtherTopic(s.progress.topicID, topic.ID()) || len(s.partitions) > topic.Partitions
	if wasRecreated {
		if err := s.leaveDeletedLog(ctx); err != nil {
			return err
		}
	}
	if s.stall.reason != nil {
		s.stall.reason = nil
		s.o.Log.Info().Msg("kcoord stops polling the broker's groups, and reads __consumer_offsets again")
	}
	was := s.progress
	s.locked(func() {
		s.topic, s.isDecided, s.reason, s.failure = topic, true, nil, nil
		s.progress.source, s.progress.topicID = sourceLog, topic.ID()
		if was.source != sourceLog {
			s.began, s.wasCurrent = time.Now(), false
			s.forgetPolled()
		}
		s.reportedAt = cmp.Or(s.reportedAt, time.Now())
		for len(s.partitions) < topic.Partitions {
			at := position{Position: topiclog.Position{Epoch: -1}}
			s.partitions, s.progress.positions = append(s.partitions, newPartition(len(s.partitions), at)), append(s.progress.positions, at)
		}
	})
	if was.source == sourceLog && len(was.positions) == topic.Partitions {
		return nil
	}
	return s.storeProgress(ctx)
}

// leaveDeletedLog records that the brokers have lost all groups because __consumer_offsets was deleted, and forgets the positions
// in that log.
func (s *session) leaveDeletedLog(ctx context.Context) error {
	s.o.Log.Warn().Msg("__consumer_offsets was deleted and created again, so the brokers have lost their groups: see kcoord groups deleted")
	s.locked(s.loseAll)
	if err := s.flush(ctx); err != nil {
		return err
	}
	s.locked(s.leaveLog)
	return s.storeProgress(ctx)
}

// forgetPolled drops the groups that have not come from the log.
func (s *session) forgetPolled() {
	for _, shard := range s.groups {
		for _, g := range shard {
			if g.partition == polled {
				g.forget()
				g.latest, g.askedAt, g.wasOwn = 0, 0, true
			}
		}
	}
}

// leaveLog forgets the positions in the log. It remembers the time up to which the watcher has read, so that a later read of the
// log repeats no events.
//
// REQUIRES: mu held.
func (s *session) leaveLog() {
	for _, p := range s.partitions {
		s.progress.readUntil = max(s.progress.readUntil, p.at)
	}
	s.progress.source, s.progress.topicID, s.progress.positions, s.partitions, s.round = sourcePoll, [16]byte{}, nil, nil, round{}
	for _, shard := range s.groups {
		for _, g := range shard {
			s.progress.readUntil = max(s.progress.readUntil, g.latest)
			g.leaveLog()
		}
	}
}

func (g *group) leaveLog() {
	g.partition, g.through, g.pending, g.lostSince, g.lostUntil, g.isDirty = polled, topiclog.Position{}, nil, 0, 0, true
	for _, o := range g.all {
		o.isDoubted = false
	}
}

// usePolls makes the watcher poll the groups instead of reading __consumer_offsets. The argument reason says why that topic
// cannot be read.
func (s *session) usePolls(ctx context.Context, reason error) error {
	was := s.progress.source
	beginsToPoll := !s.isDecided || was != sourcePoll
	isFault := !errors.Is(reason, errNoRecords)
	isNewlyDenied := errors.Is(s.reason, errNoRecords) && errors.Is(reason, topiclog.ErrDenied)
	if (beginsToPoll && isFault) || isNewlyDenied {
		s.o.Log.Warn().Msgf("kcoord polls the broker's groups, so their history is sampled: %v", reason)
	}
	s.locked(func() {
		if s.reason == nil || isLasting(reason) { // a temporary error does not replace the earlier reason
			s.reason = reason
		}
		s.isDecided, s.progress.source = true, sourcePoll
		if was == sourceLog {
			s.leaveLog()
		}
	})
	if was != sourceLog {
		return nil
	}
	if err := s.storeProgress(ctx); err != nil {
		return fmt.Errorf("changing to polls: %w", err)
	}
	return nil
}
