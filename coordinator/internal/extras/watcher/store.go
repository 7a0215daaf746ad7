package watcher

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/coordinator/internal/extras/historystore"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
)

const (
	// These constants limit the samples that the watcher takes while it reads old records, so that a large log gets fewer of
	// them. Sampling an offset costs sampleCost times as much as reading one. The first sampleBudget offsets are free.
	sampleCost   = 64
	sampleBudget = 200_000 * sampleCost
)

// progress says how far the watcher has got. It is stored, and the next session continues from it.
type progress struct {
	source    history.Source
	topicID   [16]byte   // the topic id of __consumer_offsets
	positions []position // by partition; the stored groups include all records before these positions
	// readUntil is the time up to which an earlier read of the log has already written the events. polledUntil is the time of the
	// latest event from a poll.
	readUntil, polledUntil millis
}

// outbox collects the writes of the next flush.
type outbox struct {
	drafts      []draft
	groups      map[*group]struct{}         // the groups that the flush will store
	batches     map[int]*historystore.Batch // by shard
	hasProgress bool                        // the progress has changed

	budget   int              // the remaining budget for samples of old records; see sampleCost
	sequence int64            // the sequence number of the next event
	changes  []history.Change // a buffer for sample
}

func (o *outbox) add(drafts []draft) {
	for i := range drafts {
		o.save(drafts[i].g)
	}
	o.drafts = append(o.drafts, drafts...)
}

func (o *outbox) save(g *group) {
	if o.groups == nil {
		o.groups = map[*group]struct{}{}
	}
	o.groups[g] = struct{}{}
}

func (o *outbox) batch(shard int) *historystore.Batch {
	if o.batches == nil {
		o.batches = map[int]*historystore.Batch{}
	}
	if o.batches[shard] == nil {
		o.batches[shard] = new(historystore.Batch)
	}
	return o.batches[shard]
}

// sampleBacklog may add a sample of a group's offsets to the history, before the watcher applies an old record with the timestamp
// at. The periodic sampling sees only a group's latest state. So without sampleBacklog, the history would lack the period in
// which the watcher was behind.
func (s *session) sampleBacklog(g *group, at millis) {
	if age := s.now.since(at); age > recent && s.out.budget > 0 && at.since(g.sampled) >= s.o.History.MinSpacing(age) && at > g.latest+1 {
		s.out.budget -= sampleCost * s.sample(g)
	}
}

// sample adds a snapshot (sample) of a group's offsets to the history, and returns the number of these offsets. It does nothing
// if the group's current state is already sampled, or if the log may have lost some of the group's commits.
func (s *session) sample(g *group) int {
	if g.sampled >= g.latest || g.lostSince > 0 {
		return 0
	}
	g.latest++ // a sample sorts before an event with the same time, so date it 1 ms after the change that it shows
	g.sampled = g.latest
	if c := s.o.History.Settings(); !c.Enabled || len(g.topics) == 0 || len(g.id) > history.MaxID || g.latest.time().Before(s.o.History.Expiry()) {
		return 0
	}
	changes := g.appendPositions(s.out.changes[:0])
	s.out.batch(s.shardOf(g.id)).AddSample(g.id, g.latest.time(), changes)
	s.out.save(g)
	s.out.changes = changes
	return len(changes)
}

// flush stores the collected events and groups, and waits until they are durable. Do not call it in the middle of a record batch
// of the broker's log.
func (s *session) flush(ctx context.Context) error {
	o := &s.out
	s.addEvents(ctx)
	if err := cmp.Or(s.fatal, ctx.Err()); err != nil && len(o.groups) > 0 { // do not store events whose details may be missing because a lookup failed
		return err
	}
	for g := range o.groups {
		s.addState(g)
	}
	if o.hasProgress { // polledUntil must be durable before the polled events are, or a later read of the log could repeat them
		if err := s.storeProgress(ctx); err != nil {
			return err
		}
	}
	var writes errgroup.Group
	for shard, b := range o.batches {
		s.written.add(b.Bytes())
		writes.Go(func() error { return s.o.History.Write(ctx, shard, b) })
	}
	o.drafts, o.groups, o.batches = nil, nil, nil
	return writes.Wait()
}

// addEvents completes the events that were drafted since the last flush, and adds each to the batch of its shard.
func (s *session) addEvents(ctx context.Context) {
	o := &s.out
	if len(o.drafts) == 0 {
		return
	}
	var journal history.Journal // not reused, because the events may have old times; as a result, repetitions of an event merge only within one flush
	o.sequence = max(o.sequence, time.Now().UnixNano())
	journal.Begin(o.sequence)
	o.sequence += int64(len(o.drafts))
	expiry, deadline := s.o.History.Expiry(), time.Now().Add(maxOutcomeWait)
	hasEvents := map[int]bool{} // by shard
	for i := range o.drafts {
		d := &o.drafts[i]
		if d.At.Before(expiry) || len(d.g.id) > history.MaxID || s.wasPolled(ctx, d) {
			continue
		}
		s.explain(ctx, d, s.authors.isAccepted(ctx, d.note, deadline))
		add := journal.Add
		if d.Kind == history.Rewind && d.IsCommit {
			add = journal.Repeat
		}
		o.batch(s.shardOf(d.g.id)).AddEvent(add(entity.Name{Kind: entity.Group, ID: d.g.id}, d.Event))
		hasEvents[s.shardOf(d.g.id)] = true
	}
	for shard := range hasEvents {
		o.batch(shard).Put(history.Record{Key: sequenceKey(), Value: binary.AppendVarint(nil, o.sequence)})
	}
}

// addState adds the copy of a group to its shard's batch.
func (s *session) addState(g *group) {
	if g.partition != polled {
		if p := s.partitions[g.partition]; p.Offset > g.through.Offset {
			g.through = p.Position
		}
	}
	c := newWriter()
	c.group(g)
	s.out.batch(s.shardOf(g.id)).Put(history.Record{Key: groupKey(g.id), Value: c.b})
	g.isDirty, g.isStored = false, true
}

func (s *session) storeProgress(ctx context.Context) error {
	c, b := newWriter(), new(historystore.Batch)
	c.progress(&s.progress)
	b.Put(history.Record{Key: progressKey(), Value: c.b})
	s.out.hasProgress = false
	return s.o.History.Write(ctx, 0, b)
}

// checkpoint stores all groups of a partition, and then its position.
func (s *session) checkpoint(ctx context.Context, p *partition) error {
	for _, g := range s.groupsOf(p) {
		s.out.save(g)
	}
	if err := s.flush(ctx); err != nil {
		return err
	}
	s.progress.positions[p.number] = p.position
	if int(p.number) < len(s.round.positions) {
		s.round.positions[p.number] = p.position
	}
	return s.storeProgress(ctx)
}

// load reads the stored state. If a record is unreadable, the watcher reads the broker's log again, and writes no events for the
// changes up to now.
func (s *session) load(ctx context.Context) error {
	var damage error
	for i := range s.groups {
		s.groups[i] = map[string]*group{}
		decode := func(key, value []byte) error {
			c := newReader(value, s.decoder.intern)
			switch id, isGroup := bytes.CutPrefix(key, history.WatchedGroups()); {
			case isGroup:
				g := &group{id: string(id), isStored: true}
				c.group(g)
				if g.latest > now() { // give new events a later time than the stored ones; earlier releases store no sequence number that could order them
					g.latest++
				}
				g.isStale, s.groups[i][g.id] = true, g
			case bytes.Equal(key, sequenceKey()):
				next, _ := binary.Varint(value)
				s.out.sequence = max(s.out.sequence, next)
				return nil
			case bytes.Equal(key, progressKey()):
				c.progress(&s.progress)
			default:
				return nil // an unknown record, from a later release
			}
			damage = cmp.Or(damage, c.err())
			return ctx.Err()
		}
		err := s.o.History.ScanWatched(ctx, i, func(key, value []byte) error {
			return panics.Try(func() error { return decode(key, value) }) // a panic must not reach storage
		})
		if err != nil {
			return err
		}
	}
	if damage != nil {
		s.o.Log.Warn().Err(damage).Msg("kcoord reads the broker's groups anew, so their history may lack recent events")
		s.progress = progress{readUntil: now()}
	}
	for i, at := range s.progress.positions {
		s.partitions = append(s.partitions, newPartition(i, at))
		s.partitions[i].isSuspect = true // the brokers' log may have been replaced since the state was stored
	}
	for _, shard := range s.groups {
		for _, g := range shard {
			s.attach(g)
			s.noteMembers(g)
			if damage != nil {
				g.forget()
			}
		}
	}
	if s.progress.source == sourceLog {
		s.forgetPolled()
	}
	return nil
}

// attach adds a loaded group to its partition.
func (s *session) attach(g *group) {
	if g.partition < 0 || int(g.partition) >= len(s.partitions) {
		if g.partition != polled {
			g.leaveLog()
		}
		return
	}
	p := s.partitions[g.partition]
	if g.through.Offset > p.furthest.Offset {
		p.furthest = g.through
	}
	for _, pending := range g.pending {
		p.addPending(pending.producer, g)
	}
	if g.lostSince > 0 {
		p.gap = &gap{until: p.at}
	}
}

// groupsPerSecond limits how fast the watcher stores changed groups, and so its use of CPU time and disk space. A large group
// counts as several: see weight.
const groupsPerSecond = 400

// weight estimates the cost of storing the group. It is 1 for a small group, and grows with the stored size.
func (g *group) weight() int {
	const smallGroup, perOffset = 4 << 10, 16
	size, previous := 0, ""
	for _, o := range g.all {
		size += perOffset
		if o.metadata != previous {
			size, previous = size+len(o.metadata), o.metadata
		}
	}
	return 1 + size/smallGroup
}

// round is a periodic pass that stores the changed groups, a few in each tick. It also adds a sample of each group's offsets to
// the history. A group with a new event is stored at once, but ordinary commits produce no events, so they wait for a round. When
// a round ends, it stores the log positions that the partitions had when it began.
type round struct {
	isRunning bool
	groups    []*group   // the changed groups that this pass has yet to store
	positions []position // by partition: the log positions when this pass began
	dueAt     time.Time  // when the next pass over the changed groups is due
}

// stepRound does one tick's share of the periodic pass that stores the changed groups.
func (s *session) stepRound(ctx context.Context) error {
	isBetweenRounds := !s.round.isRunning && time.Now().Before(s.round.dueAt)
	if s.isBlocked || !s.isDecided || isBetweenRounds {
		return nil
	}
	if !s.round.isRunning {
		s.beginRound()
	}
	return s.continueRound(ctx, int(groupsPerSecond*tick/time.Second), true)
}

func (s *session) beginRound() {
	s.round = round{isRunning: true, dueAt: time.Now().Add(s.o.History.Settings().SampleInterval)}
	if s.currentAt().IsZero() && len(s.partitions) == 0 { // the first poll has not ended
		s.round.dueAt = time.Time{}
	}
	for _, p := range s.partitions {
		s.round.positions = append(s.round.positions, p.position)
	}
	for _, shard := range s.groups {
		for _, g := range shard {
			if isOwn, isMoving, _ := s.o.Owner(g.id); isOwn && !isMoving && g.exists() {
				s.locked(g.leaveToKcoord)
			}
			if g.isDirty || g.sampled < g.latest || !g.exists() || s.lacksTopicIDs(g) {
				s.round.groups = append(s.round.groups, g)
			}
		}
	}
}

// continueRound stores the next groups of the periodic pass over the changed groups. It stops when their total weight reaches
// most. After the last group, it ends the pass.
func (s *session) continueRound(ctx context.Context, most int, withSamples bool) error {
	r := &s.round
	s.now = now()
	for ; most > 0 && len(r.groups) > 0; r.groups = r.groups[1:] {
		g := r.groups[0]
		most -= g.weight()
		if !g.exists() && s.isSettled(g) {
			s.locked(func() { delete(s.groups[s.shardOf(g.id)], g.id) })
			if g.isStored {
				s.out.batch(s.shardOf(g.id)).Put(history.Record{Key: groupKey(g.id)})
			}
			continue
		}
		if g.partition == polled || s.partitions[g.partition].isCurrent() {
			s.locked(func() { s.addTopicIDs(ctx, g) })
		}
		if withSamples && (g.partition == polled || s.partitions[g.partition].gap == nil) {
			s.sample(g)
		}
		if g.isDirty {
			s.out.save(g)
		}
	}
	if err := s.flush(ctx); err != nil || len(r.groups) > 0 {
		return err
	}
	r.isRunning, r.groups = false, nil
	if slices.Equal(r.positions, s.progress.positions[:len(r.positions)]) {
		return nil
	}
	copy(s.progress.positions, r.positions)
	return s.storeProgress(ctx)
}

// isSettled reports whether a deleted group can be forgotten. That is safe only if no later start will read the group's records
// again, because such a start would repeat their events.
func (s *session) isSettled(g *group) bool {
	wasNeverStored := !g.isStored && g.through == (topiclog.Position{})
	if g.partition == polled || wasNeverStored {
		return true
	}
	return !g.isDirty && g.lostSince == 0 && g.through.Offset <= s.progress.positions[g.partition].Offset
}

// lastRound stores the changed groups when the watcher closes. It does not pause between groups, and gives up after maxClose.
func (s *session) lastRound(ctx context.Context) error {
	const weightPerStep, sampledGroups = 1000, 5000
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxClose)
	defer cancel()
	if s.isBlocked || !s.isDecided {
		return ctx.Err()
	}
	var err error
	for s.beginRound(); s.round.isRunning && err == nil && !s.lacksSpace(); {
		err = s.continueRound(limited, weightPerStep, len(s.round.groups) < sampledGroups)
	}
	return errors.Join(ctx.Err(), err)
}
