// Package commitlog finds the latest commit of a group in the brokers' __consumer_offsets.
package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// keepFor is how long the commits that were read from a partition stay in memory after their latest use. They include the commits
// of all of the broker's groups in that partition.
const keepFor = time.Minute

// maxStall limits how long Latest returns ErrStillReading without new progress. It is measured from the last read that made
// progress before its context ended.
const maxStall = 30 * time.Second

// ErrStillReading means that the context ended while the read was still making progress. Another call continues the read.
var ErrStillReading = errors.New("the broker's " + txn.OffsetsTopic + " is not read to its end yet")

// ErrNoCommit means that the log has no commit of a group.
var ErrNoCommit = errors.New("the broker's " + txn.OffsetsTopic + " has no commit of the group")

// Commit is a commit at the broker.
type Commit struct {
	Time             time.Time // by the broker's clock
	PrecedesElection bool      // the partition has a higher leader epoch now
}

// Log reads the commits in the brokers' __consumer_offsets. It is safe for concurrent use. Calls share their progress, so each
// record is read only once.
type Log struct {
	brokers    topiclog.Brokers
	topic      atomic.Pointer[topiclog.Topic]
	partitions sync.Map // by number: a *partition
	// advancedAt is the last time that a read made progress before its context ended. All partitions share this one value,
	// because a caller may spend all its time on some partitions before it gets to the others.
	advancedAt atomic.Pointer[time.Time]
}

type partition struct {
	busy    chan struct{} // a lock whose waiters can give up
	reader  *topiclog.Reader
	byGroup map[string]position
	unused  *time.Timer
}

type position struct {
	millis      int64
	leaderEpoch int32
}

// New returns a log. It sends no request yet.
func New(brokers topiclog.Brokers) *Log { return &Log{brokers: brokers} }

// Latest returns the latest commit of a group. If the context ends before the log is read to its end, the next call continues
// that read.
func (l *Log) Latest(ctx context.Context, group string) (Commit, error) {
	c, err := l.find(ctx, group, func(time.Time) bool { return false })
	if err != nil && hasEnded(ctx) && l.isAdvancing() {
		return c, fmt.Errorf("%w: %w", ErrStillReading, err)
	}
	return c, err
}

func (l *Log) isAdvancing() bool {
	at := l.advancedAt.Load()
	return at != nil && time.Since(*at) < maxStall
}

// LatestTime returns when a group last committed. To read less of the log, it may stop at any commit that was made at or after
// since, and return the time of that commit instead.
func (l *Log) LatestTime(ctx context.Context, group string, since time.Time) (time.Time, error) {
	c, err := l.find(ctx, group, func(at time.Time) bool { return !at.Before(since) })
	return c.Time, err
}

func (l *Log) find(ctx context.Context, group string, isEnough func(time.Time) bool) (Commit, error) {
	topic := l.topic.Load()
	if topic == nil {
		opened, err := topiclog.Open(ctx, l.brokers, txn.OffsetsTopic)
		if err != nil || opened.Partitions == 0 {
			return Commit{}, cmp.Or(err, ErrNoCommit)
		}
		topic = &opened
		l.topic.Store(topic)
	}
	number := entity.Partition(group, topic.Partitions)
	stored, _ := l.partitions.LoadOrStore(number, &partition{busy: make(chan struct{}, 1), reader: topic.Reader(number), byGroup: map[string]position{}})
	p := stored.(*partition)
	select {
	case p.busy <- struct{}{}:
		defer func() { <-p.busy }()
	case <-ctx.Done():
		return Commit{}, ctx.Err()
	}
	if p.unused != nil {
		p.unused.Stop()
	}
	defer func() { p.unused = time.AfterFunc(keepFor, func() { l.partitions.CompareAndDelete(number, p) }) }()
	if c, err := p.commitOf(group); err == nil && isEnough(c.Time) {
		return c, nil
	}
	from := p.reader.Next()
	if err := p.catchUp(ctx); err != nil {
		if !hasEnded(ctx) { // the log may have been truncated, or the topic replaced
			l.partitions.CompareAndDelete(number, p)
			l.topic.CompareAndSwap(topic, nil)
		} else if p.reader.Next() > from {
			l.advancedAt.Store(new(time.Now()))
		}
		return Commit{}, err
	}
	return p.commitOf(group)
}

// hasEnded reports whether ctx has ended or its deadline has passed. It checks the deadline because a connection can time out
// just before the context ends.
func hasEnded(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() != nil || hasDeadline && time.Until(deadline) <= 0
}

func (p *partition) commitOf(group string) (Commit, error) {
	at, has := p.byGroup[group]
	if !has {
		return Commit{}, ErrNoCommit
	}
	return Commit{Time: time.UnixMilli(at.millis), PrecedesElection: 0 <= at.leaderEpoch && at.leaderEpoch < p.reader.LeaderEpoch()}, nil
}

func (p *partition) catchUp(ctx context.Context) error {
	scanner := recordbatch.Scanner{Streaming: true}
	var codec state.Codec
	return p.reader.CatchUp(ctx, scanner.Fetches(func(b *recordbatch.Scanned) error {
		for r := range b.All {
			in, err := b.Txn(r)
			if err != nil {
				return err
			}
			if rec := codec.Decode(storage.Record{Key: r.Key, Value: r.Value, Txn: in}); rec.Kind == state.KindOffset && !rec.Tombstone {
				p.byGroup[rec.Group] = position{max(p.byGroup[rec.Group].millis, rec.Offset.Committed.UnixMilli()), b.LeaderEpoch}
			}
		}
		return nil
	}))
}
