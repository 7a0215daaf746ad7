package upstream

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/wait"
)

// refresh checks that the broker answers, and updates the view with the list of all topics. If that list is slow, refresh does
// not wait for it. It then fails with errNoList until the view has got its first list.
func (b *Broker) refresh(ctx context.Context, l *link) error {
	start := b.topics.startRefresh()
	resp, isList, err := b.listOrBrokers(ctx, l)
	switch {
	case err != nil:
	case len(resp.Brokers) == 0:
		err = cmp.Or(b.checkStartingBroker(resp), errNoBrokers)
	default:
		err = b.checkCluster(resp)
	}
	if err != nil {
		l.moveOn()
		b.lists.stop()
		if isLoginError(err) {
			b.assumeLastCluster()
		}
		if b.topics.setDown(time.Now(), err) && ctx.Err() == nil {
			b.logDown(err)
		}
		return err
	}
	b.setCluster(ctx, resp)
	if b.gateway() {
		at := l.addr
		b.current.Store(&at)
	}
	b.refreshAuthorizer(ctx, l)
	if wasDown := b.topics.setUp(); wasDown && b.isReady {
		b.o.Log.Info().Str("broker", b.logName()).Msg("the broker responds again")
	}
	if isList {
		return b.applyList(ctx, l, resp, start)
	}
	b.startList(ctx, l)
	if !b.isReady {
		return errNoList
	}
	return nil
}

// applyList updates the view with a response about all topics, and reports the deleted ones.
func (b *Broker) applyList(ctx context.Context, l *link, resp *kmsg.MetadataResponse, start refreshStart) error {
	b.confirmReplaced(ctx, l, resp)
	replaced, suspects := b.topics.updateAll(resp, time.Now(), start)
	b.topics.refreshTook = time.Since(start.at)
	if b.gateway() && !b.hasCompared { // compare with a second broker once, so that the first catalog of topics does not come from a lagging broker
		b.hasCompared = true
		if b.moveToBetter(ctx, l, nil, nil, &unknownTopics{}) {
			return b.refresh(ctx, l)
		}
	}
	b.topics.publishCatalog()
	b.reportDeleted(ctx, replaced, "topics were deleted and created again")
	if len(suspects) > 0 {
		b.confirmDeleted(ctx, l, resp.Brokers, suspects)
	}
	if !b.isReady {
		b.isReady = true
		close(b.ready)
	}
	return nil
}

func (b *Broker) logDown(err error) {
	if login, ok := errors.AsType[*LoginError](err); ok {
		cause, message := login.Error(), "kcoord cannot log in to the broker with its upstream.* settings; trying again"
		if spell := b.o.Account.SpellKeys; spell != nil {
			cause, message = spell(cause), spell(message)
		}
		b.o.Log.Error().Str("error", cause).Str("broker", b.logName()).Msg(message)
		return
	}
	b.o.Log.Warn().Err(err).Str("broker", b.logName()).Msg("the topics of the broker cannot be read; trying again")
}

var errNoBrokers = errors.New("upstream: the Metadata response contains no brokers")

// confirmDeleted checks whether topics that were missing from the full Metadata responses are really deleted. It requests these
// topics by name.
func (b *Broker) confirmDeleted(ctx context.Context, l *link, brokers []kmsg.MetadataResponseBroker, suspects []string) {
	suspects = suspects[:min(len(suspects), maxNamed)] // the next refresh confirms the others
	if b.gateway() {
		absent := map[string][16]byte{}
		for _, name := range suspects {
			absent[name] = [16]byte{}
		}
		suspects = slices.Sorted(maps.Keys(b.confirm(ctx, l, &b.deletions, brokers, absent)))
	} else {
		suspects = b.absentAtNeighbour(ctx, brokers, suspects)
	}
	if len(suspects) == 0 {
		return
	}
	resp, err := l.metadata(ctx, suspects, nil)
	if err != nil || b.topics.fromOtherCluster(resp) {
		return // the next refresh tries again
	}
	b.confirmReplaced(ctx, l, resp)
	replaced, deleted := b.topics.updateSuspects(resp, suspects)
	b.topics.publishCatalog()
	b.reportDeleted(ctx, replaced, "topics were deleted and created again")
	b.reportDeleted(ctx, deleted, "topics were deleted")
}

// reportDeleted starts a goroutine that retries OnDeleted until the call succeeds or the Broker is closed.
func (b *Broker) reportDeleted(ctx context.Context, topics map[string][16]byte, message string) {
	if len(topics) == 0 {
		return
	}
	names := slices.Sorted(maps.Keys(topics))
	b.o.Log.Info().Strs("topics", names).Msg(message)
	retry := b.o.Refresh
	go func() {
		var loggedAt time.Time
		for {
			err := b.o.OnDeleted(topics)
			if err == nil {
				b.topics.deletionReported(names)
				return
			}
			if time.Since(loggedAt) >= time.Minute {
				b.o.Log.Warn().Err(err).Strs("topics", names).Msg("the offsets of deleted topics could not be deleted; trying again")
				loggedAt = time.Now()
			}
			if wait.Sleep(ctx, retry) != nil {
				return
			}
		}
	}()
}
