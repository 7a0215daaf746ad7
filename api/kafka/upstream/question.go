package upstream

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
)

const (
	maxNamed = cluster.MaxNamedTopics
	// maxListAge limits the age of the cached list of all topics. That list answers questions about more than maxNamed topics.
	maxListAge = time.Second
	// listPauses limits the broker's load from questions about all topics. After a refresh, kcoord reuses the list of all topics
	// for listPauses times the duration of that refresh, up to maxListAge.
	listPauses = 5
)

// question contains the topics that one call of Ask asks for.
type question struct {
	names    []string
	ids      [][16]byte
	wantsAll bool // the question is about all topics
	// needsAgreement makes the question fail if a second broker does not show a requested topic, although kcoord's view has that
	// topic. The question does not fail merely because no second broker answers.
	needsAgreement bool
	done           chan error
}

// Ask asks the broker for topics. If it returns nil, the methods Asked and AskedID then return the topics as they were at some
// time after Ask was called. The exception is a call with more than maxNamed topics, which is answered from a list that may be up
// to maxListAge old, or older if lists are slow. Errors wrap ErrUnavailable.
//
// Ask waits at most Options.Timeout, even if a broker hangs, because a client's heartbeats wait behind the request that calls
// Ask.
func (t *Topics) Ask(ctx context.Context, names []string, ids [][16]byte) error {
	ctx, cancel := context.WithTimeout(ctx, t.b.o.Timeout)
	defer cancel()
	return t.await(ctx, t.b.questions, &question{names: names, ids: ids})
}

// await passes a question to Broker.run or Broker.answerHedges, and waits for the answer.
func (t *Topics) await(ctx context.Context, to chan<- *question, q *question) error {
	q.done = make(chan error, 1)
	select {
	case to <- q:
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	case <-t.b.done:
		return ErrUnavailable
	}
	select {
	case err := <-q.done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	case <-t.b.done:
		return ErrUnavailable
	}
}

// answer answers several questions with as few requests as possible.
func (b *Broker) answer(ctx context.Context, l *link, questions []*question) {
	var small []*question
	for _, q := range questions {
		if len(q.names)+len(q.ids) > maxNamed || q.wantsAll {
			q.done <- b.answerFromList(ctx, l, q)
		} else {
			small = append(small, q)
		}
	}
	for _, batch := range inBatches(small) {
		batch.reply(b.askBrokers(ctx, l, batch.sortedNames(), slices.Collect(maps.Keys(batch.ids))))
	}
}

// answerFromList uses the cached list of all topics to answer a question about many topics. It refreshes the list only if the
// list is too old. This limits the broker's load, no matter how many such questions arrive.
func (b *Broker) answerFromList(ctx context.Context, l *link, q *question) error {
	maxAge := maxListAge
	if q.wantsAll {
		maxAge = min(maxAge, listPauses*b.topics.refreshTook)
	}
	if !b.topics.isCurrent() || time.Since(b.topics.refreshed) > maxAge {
		err := b.refresh(ctx, l)
		if err == nil && b.lists.areSlow() && !b.topics.isCurrent() {
			err = errNoList
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	unknown := b.topics.deletingAmong(q.names)
	return unknown.errorFor(q)
}

// askBrokers asks a broker about topics, and updates kcoord's view of them. It also asks a second broker, because the first one
// may be out of date.
func (b *Broker) askBrokers(ctx context.Context, l *link, names []string, ids [][16]byte) (unknown unknownTopics, err error) {
	if len(names)+len(ids) == 0 {
		return unknown, nil
	}
	unknown, err = b.ask(ctx, l, names, ids)
	if err != nil || !b.moveToBetter(ctx, l, names, ids, &unknown) {
		return unknown, err
	}
	return b.ask(ctx, l, names, ids)
}

// ask asks the link's broker for topics and updates the view. It returns the topics that the response leaves out or cannot
// describe, and those that the view still hides after a deletion.
func (b *Broker) ask(ctx context.Context, l *link, names []string, ids [][16]byte) (unknown unknownTopics, err error) {
	mayHaveOldIDs := len(ids) > 0 && !b.topics.isCurrent() // the view may have the id of a deleted topic; a refresh removes it, but a request by id does not
	if b.topics.stale || mayHaveOldIDs {
		err = b.refresh(ctx, l)
	}
	if err == nil {
		err = l.open(ctx)
	}
	if err == nil && b.hasMoved(l) {
		err = b.refresh(ctx, l)
	}
	if err != nil {
		return unknown, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if l.metadataVersion < 12 {
		ids = nil // old versions cannot ask by id; a refresh shows the ids
	}
	if len(names)+len(ids) == 0 {
		return unknown, nil
	}
	resp, err := l.topics(ctx, names, ids)
	if err == nil && b.topics.fromOtherCluster(resp) {
		err = ErrOtherCluster
	}
	if err != nil {
		return unknown, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	unknown.addMissing(resp, names, ids)
	b.confirmReplaced(ctx, l, resp)
	b.reportDeleted(ctx, b.topics.update(resp, &unknown), "topics were deleted and created again")
	b.topics.publishCatalog()
	return unknown, nil
}
