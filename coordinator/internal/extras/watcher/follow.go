package watcher

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

const (
	// maxFetches limits the number of fetch responses in memory. At most one of them comes from each broker.
	maxFetches     = 8
	requestTimeout = 10 * time.Second
)

// follower is the part of a session that reads the log.
type follower struct {
	topic      topiclog.Topic // __consumer_offsets, with its leaders
	partitions []*partition
	refreshAt  time.Time // when refresh is due
	scanner    recordbatch.Scanner
	receivedAt time.Time // when the latest response arrived
	now        millis    // the current time, updated before records are applied

	results chan fetched
	busy    map[int32]bool // the leaders with a request in flight
	turn    int            // rotates the order of the partitions from one request to the next

	// These fields describe the session's first read of the log, which lasts until all partitions have caught up once.
	began, reportedAt time.Time
	wasCurrent        bool
}

// position is the offset after a batch, with its leader epoch and its time.
type position struct {
	topiclog.Position
	at millis
}

// partition is a partition of __consumer_offsets.
type partition struct {
	number int32
	position
	// After the state is loaded, furthest may be ahead of position, because a group with a new event is stored at once, before
	// the position of its partition.
	furthest topiclog.Position  // the highest position that the watcher has applied to any group
	verified int32              // the latest leader epoch whose log is known to include furthest; negative before the first response
	from     int64              // where the first read began, or the log start offset if that is higher; used to report progress
	start    int64              // the log start offset
	end      int64              // the log end offset; -1: unknown
	pending  map[int64][]*group // the groups with offsets in an open transaction, by producer id
	gap      *gap               // set while the watcher reads past lost records, and nil otherwise

	health

	isBusy    bool      // a request is in flight
	isStarved bool      // the latest response had no batch, although the log has more records
	dueAt     time.Time // when the next request is due
	err       error     // the error of the latest request
	ticket    uint64    // waiters with a number up to this one need no further read of this partition; see waiter
	currentAt time.Time // the watcher has read all records that the broker had acknowledged before this time
}

func newPartition(number int, at position) *partition {
	return &partition{number: int32(number), position: at, furthest: at.Position, verified: -2, from: at.Offset, end: -1, pending: map[int64][]*group{}}
}

func (p *partition) addPending(producer int64, g *group) {
	if !slices.Contains(p.pending[producer], g) {
		p.pending[producer] = append(p.pending[producer], g)
	}
}

// fetched describes one request to a partition leader, and later also holds the result. parts[i] has the records of
// partitions[i].
type fetched struct {
	topic      topiclog.Topic
	leader     int32
	partitions []*partition
	parts      []*topiclog.Part
	began      time.Time
	ticket     uint64 // the number of the latest waiter when the request began; see waiter
}

// partitionOf returns the partition of __consumer_offsets that holds a group's records. If that topic gets more partitions, the
// brokers keep using the group's old partition until they restart.
func (s *session) partitionOf(id string) *partition {
	if g := s.find(id); g != nil && g.partition != polled && g.exists() {
		return s.partitions[g.partition]
	}
	return s.partitions[entity.Partition(id, len(s.partitions))]
}

// reads reports whether the session still reads a partition. A session drops all its partitions when it switches to polling, or
// to a new log.
func (s *session) reads(p *partition) bool {
	return int(p.number) < len(s.partitions) && s.partitions[p.number] == p
}

var errNoLeader = errors.New("a partition of __consumer_offsets has no leader")

// dispatch sends a Fetch to each broker that leads a partition that is due to be read. It skips brokers that have a request in
// flight.
func (s *session) dispatch(ctx context.Context, fetches *sync.WaitGroup) {
	waiters, ticket := s.waiting()
	isWanted, began := map[*partition]bool{}, time.Now()
	for _, one := range waiters {
		for _, id := range one.groups {
			if p := s.partitionOf(id); p.ticket < one.ticket {
				isWanted[p] = true
			}
		}
	}
	byLeader, isDue := map[int32][]*partition{}, map[int32]bool{}
	var leaders []int32
	for i := range s.partitions {
		p := s.partitions[(i+s.turn)%len(s.partitions)]
		switch leader := s.topic.Leader(p.number).Node; {
		case leader < 0:
			s.locked(func() { s.fail(p, errNoLeader) })
		case p.isBusy || s.busy[leader]:
		default:
			if byLeader[leader] == nil {
				leaders = append(leaders, leader)
			}
			byLeader[leader] = append(byLeader[leader], p)
			isAwaited := p.err == nil && p.ticket < ticket && p.Offset >= p.end // if a caller waits, fetch now instead of at the next tick
			isDue[leader] = isDue[leader] || !began.Before(p.dueAt) || isAwaited
		}
	}
	for _, leader := range leaders {
		if isDue[leader] && len(s.busy) < maxFetches {
			slices.SortStableFunc(byLeader[leader], func(a, b *partition) int { return b.priority(isWanted[b]) - a.priority(isWanted[a]) })
			f := s.newFetch(leader, byLeader[leader], ticket)
			fetches.Go(func() { s.results <- s.fetch(ctx, f) })
		}
	}
}

// priority ranks a partition within a fetch request. Partitions that a caller waits for come first. Next come starved partitions,
// which got no batch although their log has more records. The order matters because the first partitions can fill the response.
// An empty answer for a later partition then does not prove that it has no more records.
func (p *partition) priority(isWanted bool) (n int) {
	if isWanted {
		n += 2
	}
	if p.isStarved {
		n++
	}
	return n
}

func (s *session) newFetch(leader int32, partitions []*partition, ticket uint64) fetched {
	f := fetched{topic: s.topic, leader: leader, partitions: partitions, began: time.Now(), ticket: ticket}
	for _, p := range partitions {
		part := &topiclog.Part{Partition: p.number, From: p.Offset}
		p.isBusy = true
		if p.verified != s.topic.Leader(p.number).Epoch {
			part.Verify = p.furthest
		}
		f.parts = append(f.parts, part)
	}
	s.busy[leader] = true
	s.turn++
	return f
}

// fetch runs on its own goroutine.
func (w *Watcher) fetch(ctx context.Context, f fetched) fetched {
	if err := panics.Catch(func() { f.topic.Tail(ctx, w.o.Brokers, f.parts) }); err != nil {
		for _, part := range f.parts {
			part.Err = err
		}
	}
	return f
}

// fail notes why a partition could not be read.
//
// REQUIRES: mu held.
func (s *session) fail(p *partition, err error) {
	if p.err == nil {
		p.failingSince, p.isSuspect = time.Now(), true
	}
	p.err, p.dueAt = err, time.Now().Add(tick/2)
	if p.dueAt.Before(s.refreshAt) {
		s.refreshAt = p.dueAt
	}
}

// receive applies a response, and makes its events durable.
func (s *session) receive(ctx context.Context, f fetched) error {
	delete(s.busy, f.leader)
	s.receivedAt = time.Now()
	var current []*partition
	for i, part := range f.parts {
		p := f.partitions[i]
		p.isBusy = false
		if !s.reads(p) || f.topic.ID() != s.topic.ID() || s.isBlocked {
			continue // the watcher has paused, or has switched to polls or a new log, since the request began
		}
		before, err := p.Offset, part.Err
		if err == nil {
			err = s.consume(ctx, p, part)
		}
		if s.fatal != nil {
			return s.fatal
		}
		s.locked(func() {
			if err != nil {
				s.fail(p, err)
				return
			}
			epoch := f.topic.Leader(p.number).Epoch
			isElected := p.verified >= 0 && p.verified != epoch // after an election, the new coordinator has reloaded its groups from the log
			isNewlyExhausted := part.IsExhausted && !p.isStarved
			p.isSuspect = p.isSuspect || isElected || isNewlyExhausted
			p.isStarved = p.Offset == before && p.Offset < part.End
			p.err, p.verified, p.dueAt = nil, epoch, f.began.Add(tick/2)
			isCatchingUp := before < p.Offset && p.Offset < p.end
			if part.IsTruncated || isCatchingUp {
				p.dueAt = time.Time{}
			} else if p.Offset >= p.end {
				current = append(current, p)
			}
		})
	}
	if err := s.flush(ctx); err != nil {
		return err
	}
	s.locked(func() {
		for _, p := range current {
			p.ticket, p.currentAt = f.ticket, f.began
		}
	})
	s.reportProgress()
	if s.progress.source != sourceLog {
		return nil
	}
	return s.release(ctx, func(one *waiter) bool {
		isBehind := func(p *partition) bool { return p.ticket < one.ticket }
		if one.isForAll {
			return !slices.ContainsFunc(s.partitions, isBehind)
		}
		return !slices.ContainsFunc(one.groups, func(id string) bool { return isBehind(s.partitionOf(id)) })
	})
}

var errHole = errors.New("compaction has removed records")

// consume applies the batches of a partition.
func (s *session) consume(ctx context.Context, p *partition, part *topiclog.Part) (err error) {
	p.start = max(p.start, part.Start)
	if part.IsTruncated {
		return s.reread(ctx, p, part.End, true)
	}
	// While the watcher keeps up with the log, any missing records were written in the last few seconds. They cannot be
	// tombstones or transaction markers, because compaction keeps those for much longer.
	isKeepingUp := p.gap == nil && p.Offset >= part.Start && time.Since(p.currentAt) < recent
	apply := s.scanner.Fetches(func(b *recordbatch.Scanned) error {
		if b.Next-p.Offset != int64(len(b.Records)) && !isKeepingUp {
			if p.gap == nil && p.furthest.Offset > 0 {
				return errHole
			}
			p.addHole(b)
		}
		s.decoder.batch(p, b)
		p.advance(b)
		return s.fatal
	})
	s.decoder.begin = func(id []byte, r *recordbatch.Record) step { return s.beginRecord(p, id, r) }
	s.decoder.prepare = func(st *step) { s.identifyTopics(ctx, st, s.receivedAt) }
	s.locked(func() {
		s.now, p.from, p.end = now(), max(p.from, part.Start), part.End
		_, err = apply(part.Batches, p.Offset)
		if err == nil && p.Offset < part.Start { // the log is empty
			err = errHole
			if p.gap != nil || p.furthest.Offset == 0 {
				p.Offset, p.gap, err = part.Start, cmp.Or(p.gap, new(gap)), nil
			}
		}
		if part.IsExhausted { // the leader sends no more batches: treat this as the end, but do not skip ahead, in case it sends them later
			p.end = p.Offset
		}
		if err == nil && p.gap != nil && p.Offset >= p.end {
			s.endGap(p, !part.IsExhausted)
		}
	})
	if errors.Is(err, errHole) {
		if err = s.reread(ctx, p, p.furthest.Offset, false); err == nil {
			return s.consume(ctx, p, part)
		}
	}
	return err
}

func (p *partition) advance(b *recordbatch.Scanned) {
	p.Offset, p.Epoch = b.Next, -1
	if b.Frame().Magic == 2 {
		p.Epoch = b.LeaderEpoch
	}
	if n := len(b.Records); n > 0 {
		p.at = max(p.at, millis(b.Records[n-1].Timestamp))
	}
	if p.Offset >= p.furthest.Offset {
		p.furthest = p.Position
	}
}

// reportProgress logs the progress of the first read of __consumer_offsets if that read takes long. It also logs when the read is
// complete.
func (s *session) reportProgress() {
	const every = 3 * time.Second
	if s.wasCurrent {
		return
	}
	if !s.currentAt().IsZero() {
		s.locked(func() { s.wasCurrent = true })
		s.round.dueAt = time.Time{}
		s.o.Log.Info().Int("groups", s.Groups()).Stringer("took", time.Since(s.began).Round(time.Millisecond)).
			Msg("kcoord has read __consumer_offsets, and watches the broker's groups")
	} else if time.Since(s.reportedAt) >= every {
		s.reportedAt = time.Now()
		s.o.Log.Info().Msg(s.Status().Problem.Error())
	}
}
