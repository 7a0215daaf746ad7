package watcher

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	kgroup "github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

const (
	// tick is the time between two reads of the log, unless a caller is waiting.
	tick = 500 * time.Millisecond
	// maxClose limits the time for storing the changed groups when the watcher closes.
	maxClose = 3 * time.Second
	// mirrorDelay is how long an offset that kcoord copies to the broker may still arrive there after kcoord has deleted the
	// group. It includes a margin for the difference between the clocks.
	mirrorDelay = 10 * time.Second
	// recent is the age up to which a record of the broker's log counts as new when the watcher reads it. Older records are a
	// backlog.
	recent = 10 * time.Second
)

// session is the watcher's state in memory. It lasts from a load of the stored state until a failure. The embedded types
// follower, poller, describer and facts are its parts.
type session struct {
	*Watcher
	groups   []map[string]*group // by shard
	progress progress            // the progress in the form in which it is stored
	// isDecided means that this session has chosen between reading the log and polling. Until then, progress.source holds the
	// choice of the previous session.
	isDecided bool
	reason    error // why the watcher polls instead of reading the log
	failure   error // the error of the latest attempt to choose between log and polls, or of the latest poll
	isBlocked bool  // the watcher pauses, because the disk is almost full

	decoder decoder
	out     outbox
	round   round
	written recentWrites // see lacksSpace

	catalog     *kgroup.Catalog // see followCatalog
	stall       stall
	hasCaughtUp bool   // the first read of all groups has ended; set by learnTopicIDs
	tickedAt    millis // see forgetAnswersAfterJump

	follower
	poller
	describer
	facts

	fatal error      // ends the session
	ended chan error // gets one error, from endSession
}

func (w *Watcher) runSession(ctx context.Context) error {
	s := &session{Watcher: w, groups: make([]map[string]*group, w.o.Shards), out: outbox{budget: sampleBudget}, describer: newDescriber()}
	s.decoder.finish, s.results, s.busy = s.finish, make(chan fetched, maxFetches), map[int32]bool{}
	s.ended = make(chan error, 1)
	if err := s.load(ctx); err != nil {
		return err
	}
	if s.progress.source == history.Coordinated { // no source was chosen yet: let the history scan its stored events now, before the first read of the log adds many more
		if _, err := w.o.History.Unusual(ctx, false); err != nil {
			return err
		}
	}
	w.locked(func() { w.session = s })
	fetching, cancel := context.WithCancel(ctx)
	var fetches sync.WaitGroup
	defer fetches.Wait()
	defer cancel()
	fetches.Go(func() { w.guard(func() { (&sweeper{s: s}).run(fetching) }) })
	err := panics.Try(func() error { return s.loop(ctx, fetching, &fetches) })
	w.locked(func() { w.endSession(cmp.Or(err, ctx.Err())) }) // hide the session from readers before waiting for its requests
	return err
}

// loop runs until ctx ends or the session fails. The argument fetching is the context for requests to the brokers.
func (s *session) loop(ctx, fetching context.Context, fetches *sync.WaitGroup) error {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		err := s.work(fetching, fetches)
		if err == nil {
			s.learnTopicIDs(ctx)
			select {
			case f := <-s.results:
				err = s.receive(ctx, f)
			case all := <-s.descriptions:
				s.applyDescriptions(all)
			case err = <-s.ended:
			case <-s.wake:
			case <-ticker.C:
				s.forgetAnswersAfterJump()
				s.authors.prune(s.currentAt())
				err = s.stepRound(ctx)
			case <-ctx.Done():
				return s.lastRound(ctx)
			}
		}
		if err = cmp.Or(err, s.fatal); err != nil {
			return err
		}
	}
}

// work starts the reads that are due.
func (s *session) work(ctx context.Context, fetches *sync.WaitGroup) error {
	if isFull := s.lacksSpace(); isFull || s.isBlocked {
		s.locked(func() { s.isBlocked = isFull })
		if isFull {
			return nil
		}
	}
	if !time.Now().Before(s.refreshAt) {
		if err := s.refresh(ctx); err != nil {
			return err
		}
	}
	if err := s.pollIfStalled(ctx); err != nil {
		return err
	}
	s.followCatalog()
	switch {
	case !s.isDecided:
		return nil
	case s.progress.source == history.BrokerPoll:
		return s.pollIfDue(ctx)
	}
	if err := s.release(ctx, func(one *waiter) bool { return !one.needsRead() }); err != nil {
		return err
	}
	s.dispatch(ctx, fetches)
	s.describeIfDue(ctx, fetches)
	return nil
}

func (s *session) find(id string) *group { return s.groups[s.shardOf(id)][id] }

// beginRecord prepares an update (step) of the group that a record of __consumer_offsets belongs to. It returns the zero step if
// the record must be skipped. The decoder calls it through decoder.begin.
//
// REQUIRES: mu held.
func (s *session) beginRecord(p *partition, id []byte, r *recordbatch.Record) step {
	name := string(id)
	g := s.find(name)
	isApplied := g != nil && g.partition == p.number && r.Offset < g.through.Offset
	deletesUnknown := g == nil && r.Value == nil
	if isApplied || deletesUnknown {
		return step{}
	}
	if g != nil && g.partition != p.number && g.partition == entity.Partition(name, len(s.partitions)) && g.hasLoggedOffset() {
		return step{} // this record is in the group's former partition, which clients no longer reach since __consumer_offsets got more partitions
	}
	at := s.dateOf(p, millis(r.Timestamp))
	st := s.begin(name, g, p.number, at)
	st.mayLackPast = p.gap != nil && !p.gap.isPassed
	st.isQuiet = st.isQuiet || at <= s.progress.readUntil
	if st.at > 0 {
		s.o.History.Passed(int64(st.at))
	}
	if st.g != nil && !st.mayLackPast {
		s.sampleBacklog(st.g, st.at)
	}
	return st
}

// begin prepares a step, which applies one change at the broker to the watcher's copy of a group. It returns the zero step if
// kcoord owns the group. g is nil if there is no copy yet.
//
// REQUIRES: mu held.
func (s *session) begin(id string, g *group, partition int32, at millis) step {
	isOwn, isMoving, err := s.o.Owner(id)
	if err != nil || isOwn && !isMoving {
		s.fatal = cmp.Or(s.fatal, err)
		if g != nil && g.exists() && err == nil {
			g.leaveToKcoord()
		}
		return step{}
	}
	if g == nil {
		g = &group{id: id, partition: partition, wasOwn: true}
		s.groups[s.shardOf(id)][id] = g
	}
	if g.partition != partition {
		g.partition, g.through = partition, topiclog.Position{}
		for _, o := range g.all {
			o.at = notInLog
		}
	}
	if g.wasOwn && !isOwn {
		g.setEnd(s.lastEnd(g))
	}
	g.wasOwn = isOwn
	s.leaveFuture(g, at)
	isAlreadyKnown := at <= g.quietUntil
	if !isAlreadyKnown && !g.exists() {
		g.isCopy = false
	}
	return step{
		g: g, at: max(s.notInFuture(at), g.latest), previous: g.latest, topics: s.o.Catalog(), authors: &s.authors,
		isRecent: s.hasCaughtUp && s.now.since(at) < recent, isQuiet: isOwn || isAlreadyKnown || !s.o.History.Settings().Enabled,
	}
}

// lastEnd returns the event that records when a group last left kcoord. A group leaves when it is deleted, expires, or is given
// back to the broker. The result is zero if there is no such event.
func (s *session) lastEnd(g *group) history.Event {
	end, err := s.o.History.LastEnd(s.shardOf(g.id), g.id)
	s.fatal = cmp.Or(s.fatal, err)
	if end.At.After(time.Now().Add(maxSkew)) { // a date in the future is wrong, and cannot be compared with the broker's records
		end.At = time.UnixMilli(0)
	}
	return end
}

// setEnd records the time up to which a group's records in the broker's log are only copies that kcoord has written. The argument
// end is the event that records when the group last left kcoord, or zero.
func (g *group) setEnd(end history.Event) {
	if end.Kind == 0 {
		return
	}
	g.quietUntil = millis(end.At.UnixMilli())
	g.latest = max(g.latest, g.quietUntil+1)
	g.sampled = g.latest
	if g.isCopy = end.Kind != history.GivenBack; g.isCopy {
		g.quietUntil = g.quietUntil.add(mirrorDelay)
	}
}

// continues reports whether the events in s start from the offsets that the group had when it left kcoord. The argument end is
// the event that has these offsets. If the events in s start from other offsets, they only show how kcoord has copied its offsets
// to the broker.
func (s *step) continues(end history.Event) bool {
	slices.SortFunc(end.Changes, compareChanges)
	differs := func(c history.Change) bool {
		i, has := slices.BinarySearchFunc(end.Changes, c, compareChanges)
		return has && end.Changes[i].Before.Offset != c.Before.Offset
	}
	return !slices.ContainsFunc(s.events, func(d draft) bool { return slices.ContainsFunc(d.Changes, differs) })
}

// finish takes an update that was applied to a group, and queues its events to be stored. It drops them if they may only show
// kcoord's own copying of offsets to the broker. The decoder calls it as decoder.finish.
func (s *session) finish(st *step) {
	g := st.g
	if st.isChanged {
		s.noteMembers(g)
	}
	if st.isChanged || len(st.deleted) > 0 {
		g.revision++
	}
	if st.hasReplaced && g.partition != polled && s.partitions[g.partition].gap != nil {
		s.partitions[g.partition].gap.isPassed = true
	}
	if len(st.events) > 0 && st.previous > 0 { // kcoord may have owned the group at some time since the watcher last saw it change
		end := s.lastEnd(g)
		isKnownGiveBack := g.givenBackAt > 0 && end.Kind == history.GivenBack
		if !end.At.Before(st.previous.time()) && !isKnownGiveBack {
			g.setEnd(end)
			showsMirrorsWrites := g.partition == polled && !st.continues(end)
			st.isQuiet = st.at <= g.quietUntil || showsMirrorsWrites
		}
	}
	if !st.isQuiet && (len(st.entries) > 0 || len(g.members) > 0) { // a client uses the group id again
		g.isCopy = false
	}
	isInHistory := g.partition != polled && st.at <= max(g.quietUntil, s.progress.readUntil, s.progress.polledUntil)
	if g.wasOwn || g.isCopy || isInHistory {
		g.sampled = g.latest // mark the group's offsets as sampled, so that the history gets no sample of them
	}
	s.out.budget += len(st.entries)
	if len(st.joined) > 0 {
		g.lastJoinWasMirrors = st.joined[len(st.joined)-1].id == cluster.MirrorMember
	}
	// Old commits in the broker's log may be copies of kcoord's offsets, which kcoord itself has written. If kcoord has lost its
	// history, only one sign of such copies remains: the last member to join the group was the temporary one that kcoord uses for
	// copying.
	mayBeMirrors := g.lastJoinWasMirrors && !s.hasCaughtUp
	if !g.isCopy && !st.isQuiet && !mayBeMirrors {
		s.out.add(st.events)
	}
}
