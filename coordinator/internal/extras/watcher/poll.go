package watcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// The pause between two polls is pollInterval. After slow polls it grows, up to pollFactor times the duration of the latest
	// one.
	pollInterval = 10 * time.Second
	pollFactor   = 10
	// A caller that waits for all groups triggers an extra poll if the latest poll took less than cheapPoll.
	cheapPoll = 200 * time.Millisecond
	// groupsPerPoll is the number of groups that are polled together. It limits the memory for their answers.
	groupsPerPoll = 1000
	// testGroup is a made-up group id, for requests that only test whether the brokers answer.
	testGroup = "kcoord-access-test"
)

// poller is the part of a session that polls the brokers' coordinators for the state of their groups.
type poller struct {
	pollAt    time.Time     // when the next poll of all groups is due
	polledAt  time.Time     // the start of the latest poll that has listed all groups
	pollTook  time.Duration // how long the latest poll of all groups took
	pollPause time.Duration // the pause between two polls of all groups; see nextPause
	answered  uint64        // waiters with a number up to this one have had their poll; see waiter
}

// pollIfDue polls all groups if that is due. Otherwise it polls only the groups that callers are waiting for.
func (s *session) pollIfDue(ctx context.Context) error {
	waiters, ticket := s.waiting()
	isForAll := func(one *waiter) bool { return one.isForAll && one.ticket > s.answered }
	isWantedAndCheap := s.pollTook < cheapPoll && slices.ContainsFunc(waiters, isForAll)
	isDue := !time.Now().Before(s.pollAt) || isWantedAndCheap
	if !isDue && len(waiters) == 0 {
		return nil
	}
	var listed listing
	began := time.Now()
	s.answered = ticket
	if isDue {
		listed = s.list(ctx)
	}
	if !isLasting(s.reason) || errors.Is(s.reason, errNoRecords) { // a first group may have created __consumer_offsets by now; try that log again, because it gives exact events and polls do not
		if err := s.refresh(ctx); err != nil || s.progress.source == sourceLog {
			wait.Signal(s.wake)
			return err
		}
	}
	if err := s.release(ctx, func(one *waiter) bool { return one.needsNoPoll && one.ticket <= ticket }); err != nil {
		return err
	}
	if isDue {
		if err := s.pollAll(ctx, began, listed); err != nil {
			return err
		}
	}
	return s.pollWaiters(ctx, ticket)
}

// listing is the broker's list of groups.
type listing struct {
	groups  []*cluster.Group // the groups to poll
	taken   []string         // groups that kcoord owns now, and that the watcher still has a copy of
	isEmpty bool             // the broker has shown no group at all
	err     error
}

// list lists the broker's groups. It leaves out kcoord's own groups, which the broker lists too because kcoord copies their
// offsets there.
func (s *session) list(ctx context.Context) listing {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	l := listing{isEmpty: true}
	l.groups, l.err = cluster.ListGroupsExcept(ctx, s.o.Brokers, func(id string) bool {
		isOwn, isMoving, err := s.o.Owner(id)
		s.fatal, l.isEmpty = cmp.Or(s.fatal, err), false
		if known := s.find(id); isOwn && !isMoving && known != nil && known.exists() {
			l.taken = append(l.taken, id)
		}
		return isOwn && !isMoving
	})
	return l
}

// pollWaiters polls the groups that callers are waiting for. Waiters are numbered in the order of their arrival, and pollWaiters
// skips those with a number above ticket.
func (s *session) pollWaiters(ctx context.Context, ticket uint64) error {
	waiters, _ := s.waiting()
	waiters = slices.DeleteFunc(waiters, func(one *waiter) bool { return one.ticket > ticket || s.polledAt.IsZero() })
	var ids []string
	for _, one := range waiters {
		ids = append(ids, one.groups...)
	}
	slices.Sort(ids)
	failures := s.pollByName(ctx, slices.Compact(ids))
	isDone := map[*waiter]bool{}
	for _, one := range waiters {
		var left []string
		for _, id := range one.groups {
			if err := failures[id]; isRefusal(err) || errors.Is(err, errHiddenTopic) {
				one.err = fmt.Errorf("polling group %q: %w", id, err)
			} else if err != nil {
				left = append(left, id)
			}
		}
		one.groups, isDone[one] = left, len(left) == 0 && (!one.isForAll || s.failure == nil)
	}
	return s.release(ctx, func(one *waiter) bool { return isDone[one] })
}

// pollAll polls the listed groups, and then the known ones that the list lacks. A failure at the brokers goes into s.failure. The
// returned error ends the session.
func (s *session) pollAll(ctx context.Context, began time.Time, l listing) error {
	for _, id := range l.taken {
		if known := s.find(id); known != nil {
			s.locked(known.leaveToKcoord)
		}
	}
	isListed := make(map[string]bool, len(l.groups))
	listed := slices.DeleteFunc(l.groups, func(g *cluster.Group) bool {
		isSkipped := g.GroupType == "share" || isListed[g.Group]
		isListed[g.Group] = true
		return isSkipped
	})
	failure := l.err
	if failure == nil && l.isEmpty && errors.Is(s.reason, topiclog.ErrDenied) {
		failure = s.checkSeesGroups(ctx)
	}
	for some := range slices.Chunk(listed, groupsPerPoll) {
		failure = cmp.Or(failure, s.pollListed(ctx, some))
		if err := cmp.Or(s.fatal, s.flush(ctx), ctx.Err()); err != nil {
			return err
		}
	}
	var unlisted []string
	for _, shard := range s.groups {
		for id, g := range shard {
			if l.err == nil && !isListed[id] && g.exists() { // a list can miss a group whose coordinator moves
				unlisted = append(unlisted, id)
			}
		}
	}
	for _, err := range s.pollByName(ctx, unlisted) {
		failure = cmp.Or(failure, err)
	}
	if err := cmp.Or(s.fatal, s.flush(ctx)); err != nil {
		return err
	}
	s.locked(func() {
		s.failure = nil
		if failure != nil {
			s.failure = fmt.Errorf("polling the broker's groups: %w", failure)
		}
		s.pollTook, s.pollAt = time.Since(began), time.Now().Add(time.Second)
		if l.err == nil {
			if s.pollPause == 0 || failure == nil || isRefusal(failure) || errors.Is(failure, errHiddenTopic) { // the duration of a poll that timed out says nothing about the usual cost
				s.pollPause = nextPause(s.pollPause, s.pollTook)
			}
			s.polledAt, s.pollAt = began, time.Now().Add(s.pollPause)
		}
	})
	return nil
}

// nextPause returns the time until the next poll. It grows only gradually, because a poll is also slow while a broker restarts.
func nextPause(previous, took time.Duration) time.Duration {
	return max(pollInterval, min(pollFactor*took, previous*3/2))
}

// pollListed polls groups from the broker's list, and returns the first failure.
func (s *session) pollListed(ctx context.Context, groups []*cluster.Group) error {
	ctx, cancel := context.WithTimeout(ctx, 3*requestTimeout)
	defer cancel()
	began := time.Now()
	if err := cluster.AddMembers(ctx, s.o.Brokers, groups); err != nil {
		return err
	}
	err := cluster.AddOffsets(ctx, s.o.Brokers, groups)
	for _, g := range groups {
		if g.OffsetsErr == nil {
			g.OffsetsErr = s.checkNoneHidden(ctx, g, began)
			err = cmp.Or(err, g.OffsetsErr)
		}
	}
	var emptied []string // groups that have lost all offsets, and may have been deleted since they were listed
	s.locked(func() {
		for _, g := range groups {
			switch known := s.find(g.Group); {
			case g.OffsetsErr != nil:
			case len(g.Offsets) == 0 && known != nil && len(known.topics) > 0:
				emptied = append(emptied, g.Group)
			default:
				s.applyPoll(ctx, g, true, began)
			}
		}
	})
	for _, failure := range s.pollByName(ctx, emptied) {
		err = cmp.Or(err, failure)
	}
	return err
}

// pollByName polls groups that may not exist, and returns the failures by group.
func (s *session) pollByName(ctx context.Context, ids []string) map[string]error {
	failures := map[string]error{}
	for some := range slices.Chunk(ids, groupsPerPoll) {
		began := time.Now()
		for i, a := range s.ask(ctx, question{ids: some, needsMembers: func(int, []cluster.Offset) bool { return true }}) {
			if err := s.applyAnswer(ctx, some[i], a, began); err != nil {
				failures[some[i]] = err
			}
		}
	}
	return failures
}

var errChanging = errors.New("a group has changed its type between two requests")

func (s *session) applyAnswer(ctx context.Context, id string, a answer, asked time.Time) error {
	if a.err != nil || a.presence.Type == cluster.ShareGroup {
		return a.err
	}
	g, exists := a.asPolled(id), a.presence.Exists()
	if a.presence.Type == cluster.OtherGroup {
		return errChanging
	}
	if err := s.checkNoneHidden(ctx, g, asked); err != nil && exists {
		return err
	}
	s.locked(func() { s.applyPoll(ctx, g, exists, asked) })
	return nil
}

var errHiddenTopic = errors.New("the account may not describe the topic")

// checkNoneHidden fails if a topic is missing from a group's polled offsets because the account has lost the right to describe
// it. The broker omits the offsets of such a topic without an error, so they would look deleted.
func (s *session) checkNoneHidden(ctx context.Context, answer *cluster.Group, asked time.Time) error {
	for _, known := range cmp.Or(s.find(answer.Group), new(group)).topics {
		isShown := slices.ContainsFunc(answer.Offsets, func(o cluster.Offset) bool { return o.Topic == known.name })
		if isShown {
			continue
		}
		switch fact := s.findTopic(ctx, known.name, asked); {
		case fact.isDenied:
			return fmt.Errorf("%w %s: give it the right Describe", errHiddenTopic, known.name)
		case fact.err != nil:
			return fact.err
		}
	}
	return nil
}

var errSeesNoGroups = errors.New("the account may not read __consumer_offsets, and may describe no group: run kcoord check --watch")

// checkSeesGroups fails if the list of groups may be empty only because kcoord's account lacks a right. The broker leaves out the
// groups that the account may not describe.
func (s *session) checkSeesGroups(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	found, err := cluster.LookUp(ctx, cluster.Broker(s.o.Brokers, cluster.AnyBroker), entity.Group, []string{testGroup})
	if err == nil && found[testGroup].IsDenied() {
		return errSeesNoGroups
	}
	return nil
}

// applyPoll updates the watcher's copy of a group to match the broker's answer. asked is the time at which the request began.
//
// REQUIRES: mu held.
func (s *session) applyPoll(ctx context.Context, answer *cluster.Group, exists bool, asked time.Time) {
	g := s.find(answer.Group)
	if g == nil && !exists {
		return
	}
	s.now = now()
	isFirstSight := (g == nil || !g.exists()) && s.polledAt.IsZero()
	hadMembers := g != nil && len(g.members) > 0
	since := millis(s.polledAt.UnixMilli())
	if g != nil && g.exists() { // the previous poll may have listed the group, but failed to get its offsets
		since = g.askedAt
	}
	st := s.begin(answer.Group, g, polled, s.now)
	if st.g == nil {
		return
	}
	g, st.mayLackPast = st.g, true // a new offset may be an old one that the account has only now been allowed to see
	g.askedAt = millis(asked.UnixMilli())
	latest, wasDirty := g.latest, g.isDirty
	st.setDescription(answer, exists)
	st.isQuiet = st.isQuiet || isFirstSight
	st.mayBeMember = hadMembers && len(g.members) == 0
	s.removeRecreated(ctx, &st, answer.Offsets, asked)
	has := map[entity.TopicPartition]bool{}
	for _, p := range answer.Offsets {
		e := entry{topic: s.decoder.intern([]byte(p.Topic)), offset: offset{partition: p.Partition, offset: p.Offset, leaderEpoch: p.LeaderEpoch, metadata: p.Metadata}}
		has[p.TopicPartition()] = true
		if !isFirstSight {
			e.committed = st.at
		}
		if _, o := g.find(p.Topic, p.Partition); o == nil || o.offset != p.Offset || o.editTo(&e.offset) != history.NoEdit {
			st.entries = append(st.entries, e)
		}
	}
	if !isFirstSight { // for the first poll, the periodic pass that stores the changed groups adds the topic ids, at a limited rate
		s.identifyTopics(ctx, &st, asked)
	}
	var gone []entry
	for t, o := range g.all {
		if !has[entity.PartitionOf(t.name, o.partition)] {
			gone = append(gone, entry{topic: t.name, offset: *o})
		}
	}
	for _, e := range gone {
		st.remove(e.topic, e.partition)
	}
	isSame := len(st.entries)+len(gone)+len(st.joined)+len(st.left) == 0 && st.before.kind == g.kind && st.before.generation == g.generation
	st.apply()
	if isSame {
		g.latest, g.isDirty = latest, wasDirty
	}
	for i := range st.events {
		st.events[i].Since = max(st.previous, since).time()
	}
	s.finish(&st)
	if len(st.events) > 0 {
		s.progress.polledUntil, s.out.hasProgress = s.now, true
	}
}

// wasPolled reports whether a poll has already recorded the event d, which the watcher has now found in the broker's log. When
// the watcher switches from polling back to the log, it also reads the records of the period that it has polled, so this check
// avoids duplicates. If d rewinds offsets, a polled event matches only if it rewinds all of them too.
func (s *session) wasPolled(ctx context.Context, d *draft) bool {
	const slack = 100 * time.Millisecond // a commit gets its timestamp shortly before a poll can see it
	if d.Source != sourceLog || d.At.After(s.progress.polledUntil.time()) {
		return false
	}
	events, err := s.o.History.Group(ctx, s.shardOf(d.g.id), d.g.id, history.Query{
		Since: d.At, Until: s.progress.polledUntil.time(), Kinds: append([]history.Kind{history.Rebalanced}, restore.Evidence...),
	})
	s.fatal = cmp.Or(s.fatal, err)
	deletes := func(e *history.Event) bool {
		return slices.ContainsFunc(e.Changes, func(c history.Change) bool { return c.After.Offset == history.None })
	}
	return slices.ContainsFunc(events, func(p history.Event) bool {
		isSameKind := (p.Kind == history.Rebalanced) == (d.Kind == history.Rebalanced) && deletes(&p) == deletes(&d.Event)
		return p.Source == sourcePoll && p.Since.Sub(d.At) < slack && isSameKind && hasStepsBack(p.Changes, d.Changes)
	})
}

// hasStepsBack reports whether each offset that moves back in the list wanted also moves back in the list all. Both lists are
// sorted.
func hasStepsBack(all, wanted []history.Change) bool {
	goesBack := func(c history.Change) bool { return 0 <= c.After.Offset && c.After.Offset < c.Before.Offset }
	return !slices.ContainsFunc(wanted, func(c history.Change) bool {
		i, has := slices.BinarySearchFunc(all, c, compareChanges)
		return goesBack(c) && (!has || !goesBack(all[i]))
	})
}

// setDescription applies the kind and the members of a polled group.
func (s *step) setDescription(answer *cluster.Group, exists bool) {
	g := s.g
	k := map[string]kind{"consumer": consumerKind, "streams": streamsKind}[answer.GroupType]
	if exists {
		k = cmp.Or(k, classicKind)
	}
	s.setKind(g, k)
	described := answer.Description.Membership()
	switch {
	case answer.Description.Group != nil:
		g.protocolType = described.ProtocolType
	case answer.GroupState == "Empty":
		g.protocolType = cmp.Or(answer.ProtocolType, g.protocolType)
	default: // the request to describe the group has failed
		g.hidesMembers = true
		return
	}
	if k == classicKind && described.State != "Stable" && len(described.Members) > 0 && len(g.members) > 0 {
		return // keep the known members, because the broker shows no assignments during a rebalance
	}
	var members []*member
	for _, from := range described.Members {
		m := newMember(from.ID, from.ClientID, from.Host)
		m.setReads(from.Reads)
		members = append(members, m)
	}
	g.generation = unknownGeneration // polls do not describe empty groups, so a stored generation would come and go with the members
	s.setMembers(g, members)
}
