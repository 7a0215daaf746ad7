package upstream

import (
	"context"
	"errors"
	"slices"
	"time"
)

// hedgeAfter is how long Verify waits for Broker.run before it also asks another broker.
const hedgeAfter = 100 * time.Millisecond

var errUnchanged = errors.New("upstream: another broker shows the same topic ids as the view")

// askHedged is like Ask. If the answer is late, it also succeeds when another live broker shows the ids of the view.
func (t *Topics) askHedged(ctx context.Context, names []string) error {
	t.mu.RLock()
	isDisputed := isUnconfirmed(t.down, names) // the other broker may be the one that lags
	t.mu.RUnlock()
	if !t.b.gateway() || isDisputed {
		return t.Ask(ctx, names, nil)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	hedge := time.AfterFunc(hedgeAfter, func() {
		if t.await(ctx, t.b.hedges, &question{names: names}) == nil {
			cancel(errUnchanged)
		}
	})
	defer hedge.Stop()
	err := t.Ask(ctx, names, nil)
	if errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), errUnchanged) {
		return nil
	}
	return err
}

// answerHedges answers the questions of askHedged. It never changes the view.
func (b *Broker) answerHedges(ctx context.Context) {
	l := b.newSecondLink()
	defer l.close()
	for {
		select {
		case <-ctx.Done():
			return
		case first := <-b.hedges:
			for _, batch := range inBatches(append(takeQuestions(b.hedges), first)) {
				batch.reply(b.findChanged(ctx, l, batch.sortedNames()))
			}
		}
	}
}

// findChanged returns the topics of the view that another broker shows with another id, or not at all.
func (b *Broker) findChanged(ctx context.Context, l *secondLink, names []string) (changed unknownTopics, err error) {
	current := b.current.Load()
	if current == nil {
		return changed, ErrUnavailable
	}
	resp, err := l.topics(ctx, *current, names, nil)
	if err != nil { // a second broker may hang, which the link skips now
		resp, err = l.topics(ctx, *current, names, nil)
	}
	if err != nil {
		return changed, err
	}
	changed.addMissing(resp, names, nil)
	_, absent := parseTopics(resp, &changed)
	vanished := slices.DeleteFunc(absent, func(name string) bool { return b.topics.Asked(name) == nil })
	for _, name := range slices.Concat(vanished, b.topics.replacedIn(resp)) {
		changed.add(&name, [16]byte{}, errLags)
	}
	return changed, nil
}
