package watcher

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// gap is the state of a partition whose log has lost records that the watcher never read. It lasts from when the watcher notices
// the missing records until it has reached the end of the log.
type gap struct {
	until    millis // the time of the first record after the latest range of missing records
	isPassed bool   // the watcher has read past the compacted part of the log, so it misses no further records
}

func (p *partition) addHole(b *recordbatch.Scanned) {
	p.gap = &gap{until: max(millis(b.Frame().Timestamp), p.at)}
}

func (s *session) groupsOf(p *partition) (all []*group) {
	for _, shard := range s.groups {
		for _, g := range shard {
			if g.partition == p.number {
				all = append(all, g)
			}
		}
	}
	return all
}

// errEnough ends the read of readSurvivors early.
var errEnough = errors.New("the reader has reached its position")

// reread handles a partition whose log has lost records. It reads the log again up to the offset cut, compares each group with
// the remaining records, and sets p.gap. After a truncation, even the records before cut may have changed. So in that case,
// reread resets every group to the offsets in the log.
func (s *session) reread(ctx context.Context, p *partition, cut int64, isTruncated bool) error {
	limit := func(id string) int64 {
		if g := s.find(id); g != nil {
			return min(max(g.through.Offset, p.Offset), cut)
		}
		return min(p.Offset, cut)
	}
	survivors, end, err := s.readSurvivors(ctx, p.number, cut, limit)
	if err != nil {
		return err
	}
	s.locked(func() {
		s.now, p.gap, p.pending = now(), &gap{until: p.at}, map[int64][]*group{}
		p.isSuspect = true
		if isTruncated {
			p.gap.until = s.now
			if p.at < end.nextAt { // the loss must have happened before the new leader wrote its first record, at end.nextAt
				p.gap.until = min(end.nextAt-1, s.now)
			}
			s.warnOfTruncation(p, cut)
			p.furthest = end.Position // do not use the argument cut, because that offset may lie inside a batch of the new leader's log
			if p.Offset >= end.Offset {
				p.Position = p.furthest
			}
			for id := range survivors { // recreate the groups whose deletion was lost in the truncation
				s.begin(id, s.find(id), p.number, p.at)
			}
		}
		for _, g := range s.groupsOf(p) {
			if isTruncated && max(g.through.Offset, p.Offset) >= end.Offset {
				g.through = p.furthest
			}
			s.compare(p, g, survivors[g.id], isTruncated)
		}
	})
	if s.fatal == nil {
		s.fatal = s.checkpoint(ctx, p)
	}
	return s.fatal
}

// warnOfTruncation logs that a partition seems truncated. The watcher also sees a truncation if compaction has merely removed a
// leader epoch from the log. So the message reports lost records only if the offset cut is below the position that the watcher
// has already read.
func (s *session) warnOfTruncation(p *partition, cut int64) {
	line := s.o.Log.Warn().Int32("partition", p.number)
	if lost := p.furthest.Offset - cut; lost > 0 {
		line.Int64("records", lost).Msg("the brokers have lost the latest records of a partition of __consumer_offsets, so some offsets have gone back")
		return
	}
	line.Msg("the leader of a partition of __consumer_offsets may have other records than kcoord has read: the history shows each offset that differs")
}

// survivorsEnd is the position at which readSurvivors has stopped.
type survivorsEnd struct {
	topiclog.Position
	nextAt millis // the time of the next record, or 0
}

// readSurvivors rebuilds groups from the records that a partition's log still has. It reads from the start of the log, and stops
// at the offset given as until. A group gets only the records below the offset limit(id), so that the result can be compared with
// the watcher's own copy of the group.
func (s *session) readSurvivors(ctx context.Context, number int32, until int64, limit func(id string) int64) (map[string]*group, survivorsEnd, error) {
	groups, p := map[string]*group{}, newPartition(int(number), position{Position: topiclog.Position{Epoch: -1}})
	d := decoder{finish: func(*step) {}, begin: func(id []byte, r *recordbatch.Record) step {
		name := string(id)
		if isOwn, isMoving, _ := s.o.Owner(name); r.Offset >= limit(name) || isOwn && !isMoving {
			return step{}
		}
		if groups[name] == nil {
			groups[name] = &group{id: name, partition: number}
		}
		return step{g: groups[name], at: millis(r.Timestamp), topics: s.o.Catalog(), isQuiet: true}
	}}
	var nextAt millis
	var scanner recordbatch.Scanner
	err := s.topic.Reader(number).CatchUp(ctx, scanner.Fetches(func(b *recordbatch.Scanned) error {
		if b.Next > until {
			if len(b.Records) > 0 {
				nextAt = millis(b.Records[0].Timestamp)
			}
			return errEnough
		}
		d.batch(p, b)
		p.advance(b)
		return nil
	}))
	endsWithHiddenBatches := errors.Is(err, kerr.OffsetNotAvailable) && p.Offset >= until
	if errors.Is(err, errEnough) || endsWithHiddenBatches {
		err = nil
	}
	return groups, survivorsEnd{p.Position, nextAt}, err
}

// compare checks which offsets of the group g still have their records in the log, and sets isDoubted on the others. The argument
// survivor is the group as rebuilt from the remaining records, and may be nil. After a truncation, compare first resets the
// group's offsets to those of survivor.
func (s *session) compare(p *partition, g, survivor *group, isTruncated bool) {
	if survivor == nil {
		survivor = new(group)
	}
	s.sample(g)
	g.isDirty = true
	if isTruncated {
		s.goBack(p, g, survivor)
	}
	for t, o := range g.all {
		_, kept := survivor.find(t.name, o.partition)
		if kept != nil && kept.at == o.at {
			continue
		}
		o.isDoubted = true
		if g.lostSince == 0 {
			g.lostSince = max(g.latest, p.at)
		}
		switch {
		case o.at >= p.furthest.Offset: // the record was truncated away; forget its position, or a surviving transactional commit would look older and be ignored
			o.at = -1
		case kept != nil, 0 <= o.at && o.at < p.start: // the record is gone, but not because of a tombstone, so the offset may still exist
			o.at = notInLog
		}
	}
	if survivor.kind != noKind || p.start == 0 { // otherwise keep the known members, because retention may have removed their records
		g.membership = survivor.membership
	}
	g.pending = survivor.pending
	g.revision++
	s.noteMembers(g)
	g.isStale = true
	for _, pending := range g.pending {
		p.addPending(pending.producer, g)
	}
}

// goBack resets a group's offsets after the broker's log was truncated. The new offsets come from survivor, which is the group as
// rebuilt from the remaining records. goBack writes an event for the offsets that change.
func (s *session) goBack(p *partition, g, survivor *group) {
	var changes []history.Change
	for t, kept := range survivor.all {
		own, o := g.find(t.name, kept.partition)
		if o == nil {
			own, o = g.add(t.name, kept.partition, 0)
		} else if o.at == kept.at && o.offset == kept.offset {
			continue
		}
		changes = append(changes, history.Change{Topic: t.name, Partition: o.partition, Before: o.position(own.id), After: kept.position(t.id)})
		*o, own.id = *kept, cmp.Or(t.id, own.id)
	}
	e := history.Event{Kind: history.Reset, Detail: history.LostAtBroker.Phrase(), Changes: merged(changes)}
	if len(e.Changes) == 0 {
		return
	}
	since := max(g.latest, p.at)
	e.Since = since.time()
	if st := s.begin(g.id, g, p.number, max(p.gap.until, since+1)); st.g != nil {
		st.emit(e)
		st.apply()
		s.finish(&st)
	}
}

// endGap writes the events for the records that a partition's log has lost. If an offset's record has vanished and no newer one
// has followed, endGap concludes that the offset was deleted and that its tombstone is gone too. If the log cannot prove the
// deletion, a later comparison with the coordinator decides.
//
// REQUIRES: mu held.
func (s *session) endGap(p *partition, hasReadAll bool) {
	for _, g := range s.groupsOf(p) {
		if g.lostSince == 0 {
			continue
		}
		st := s.begin(g.id, g, p.number, max(p.gap.until, g.lostSince+1))
		if st.g == nil {
			continue
		}
		var gone []entry
		for t, o := range g.all {
			if o.isDoubted && hasReadAll && o.at != notInLog {
				gone = append(gone, entry{topic: t.name, offset: *o})
			} else {
				o.isDoubted = false
			}
		}
		for _, e := range gone {
			st.remove(e.topic, e.partition)
		}
		if g.lostUntil > 0 {
			st.emit(history.Event{Kind: history.Gap, Since: g.lostSince.time()}).At = g.lostUntil.time()
		}
		st.apply()
		for i := range st.events {
			st.events[i].Since = g.lostSince.time()
		}
		g.lostSince, g.lostUntil = 0, 0
		s.finish(&st)
	}
	p.gap = nil
}
