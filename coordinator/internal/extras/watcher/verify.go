package watcher

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/wait"
)

// confirmPause is how long the watcher waits before it asks a coordinator again, if the first answer differs from
// __consumer_offsets. One answer proves nothing: before Kafka 4, a coordinator updates its memory shortly before or after it
// writes its log.
const confirmPause = time.Second

// Verify waits until the watcher's copy of the given groups is at least as new as the state that their coordinators had when
// Verify was called. It also waits until the events for all differences that it found are stored. It needs a few requests for a
// thousand groups, and takes a second longer if it finds a difference. It retries until the context ends.
//
// If the account may read the log, but may not describe a group or a topic, Verify relies on the log for the offsets of that
// group or topic.
func (w *Watcher) Verify(ctx context.Context, ids ...string) error {
	if w == nil {
		return nil
	}
	var refusal error
	for backoff := (wait.Backoff{Pause: tick / 2, Max: 2 * time.Second}); ; {
		var left []string
		var failure error
		for some := range slices.Chunk(ids, groupsPerPoll) {
			failed, err := w.compareGroups(ctx, some, onlyOffsets)
			if err != nil && ctx.Err() != nil {
				return err
			}
			refusal = cmp.Or(refusal, err)
			for _, c := range failed {
				left, failure = append(left, c.id), fmt.Errorf("asking the coordinator of group %q: %w", c.id, c.err)
			}
		}
		if failure == nil || backoff.Sleep(ctx) != nil {
			return cmp.Or(refusal, failure)
		}
		ids = left
	}
}

// ScanVerified is like Verify, and then visits each group whose coordinator has answered. One group or broker that fails does not
// affect the others. The error says why some groups are missing.
func (w *Watcher) ScanVerified(ctx context.Context, ids []string, visit func(lag.Scanned)) error {
	began := now()
	var s *session
	w.readLocked(func() { s = w.session })
	var groups []*group
	byLeader := map[int32][]string{}
	for _, id := range ids {
		w.read(id, func(g *group) {
			groups = append(groups, g)
			if g.partition == polled {
				byLeader[polled] = append(byLeader[polled], id)
			} else if int(g.partition) < w.session.topic.Partitions {
				leader := w.session.topic.Leader(g.partition).Node
				byLeader[leader] = append(byLeader[leader], id)
			}
		})
	}
	var verifying errgroup.Group
	for _, some := range byLeader {
		verifying.Go(func() error { return panics.Try(func() error { return w.Verify(ctx, some...) }) })
	}
	err := verifying.Wait()
	isVerified := func(g *group) bool { return g.askedAt >= began || (g.partition != polled && g.wasRefused()) }
	return cmp.Or(w.visitCopies(s, groups, isVerified, visit), err)
}

// scope selects the groups whose members the watcher requests, in addition to their offsets, when it compares groups with their
// coordinators.
type scope bool

const (
	onlyOffsets scope = false // request members only for groups whose offsets differ or are missing
	withMembers scope = true  // request members for all groups
)

// compareGroups compares the watcher's copies of some groups with their coordinators, and corrects the copies. It returns the
// comparisons that have failed. It runs outside the session's goroutine, so that a slow coordinator does not delay the reading of
// __consumer_offsets. If the watcher polls instead of reading that topic, compareGroups just waits for a poll of the groups,
// which already updates the copies.
func (w *Watcher) compareGroups(ctx context.Context, ids []string, sc scope) (failed []*comparison, err error) {
	var all []*comparison
	if err := w.afterSync(ctx, ids, func(s *session) { all = s.beginComparisons(ids) }); err != nil || len(all) == 0 {
		return nil, err
	}
	w.askAbout(ctx, all, cluster.IgnorePending, sc)
	var suspects []*comparison
	if err := w.afterSync(ctx, differing(all), func(s *session) { suspects = s.keepUnexplained(all) }); err != nil {
		return nil, err
	}
	if len(suspects) > 0 {
		if err := w.confirm(ctx, suspects); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(all, func(c *comparison) bool { return c.err == nil }), nil
}

// confirm asks the coordinators again about the groups that seemed to differ, and corrects the differences that remain. It
// requests stable offsets (RequireStable), because a coordinator can apply a transaction's marker long after the marker is in its
// log.
func (w *Watcher) confirm(ctx context.Context, suspects []*comparison) error {
	if err := wait.Sleep(ctx, confirmPause); err != nil {
		return fmt.Errorf("the coordinator of group %q may differ from __consumer_offsets: %w", suspects[0].id, err)
	}
	w.askAbout(ctx, suspects, cluster.RequireStable, withMembers)
	return w.afterSync(ctx, differing(suspects), func(s *session) {
		for _, c := range s.keepUnexplained(suspects) {
			s.correct(ctx, c)
		}
	})
}

// afterSync is like Sync for several groups, but also runs a callback at the end of the wait (see waiter.then). The callback may
// still run after afterSync has returned an error.
func (w *Watcher) afterSync(ctx context.Context, ids []string, then func(*session)) error {
	return w.await(ctx, &waiter{groups: ids, then: then})
}

func differing(all []*comparison) (ids []string) {
	for _, c := range all {
		if c.err == nil && c.differs() {
			ids = append(ids, c.id)
		}
	}
	return ids
}
