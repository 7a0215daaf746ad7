package upstream

import (
	"context"
	"errors"
	"slices"
	"time"
)

// hedgeAfter is how long Verify waits for the first broker's answer before it also asks other brokers.
const hedgeAfter = 100 * time.Millisecond

var errUnchanged = errors.New("upstream: other brokers show the same topic ids as the view")

// askHedged is like Ask, with two differences. It fails if a second broker does not show a topic that is in kcoord's view of the
// topics. And if the answer is late, it sends the same question to two other live brokers. Their answers suffice if they have the
// same topic ids as the view.
func (t *Topics) askHedged(ctx context.Context, names []string) error {
	if !t.b.gateway() || slices.ContainsFunc(names, t.IsMissing) { // do not hedge for a missing topic: a broker that lags may still show it
		return t.await(ctx, t.b.questions, &question{names: names, needsAgreement: true})
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	hedge := time.AfterFunc(hedgeAfter, func() {
		if t.await(ctx, t.b.hedges, &question{names: names, needsAgreement: true}) == nil {
			cancel(errUnchanged)
		}
	})
	defer hedge.Stop()
	err := t.await(ctx, t.b.questions, &question{names: names, needsAgreement: true})
	if errors.Is(err, errUnchanged) {
		return nil
	}
	return err
}

// answerHedges answers the questions that askHedged repeats to other brokers when the first answer is late. It never changes
// kcoord's view of the topics.
func (b *Broker) answerHedges(ctx context.Context) {
	second, third := b.newSecondLink(), b.newSecondLink()
	defer second.close()
	defer third.close()
	for {
		select {
		case <-ctx.Done():
			return
		case first := <-b.hedges:
			for _, batch := range inBatches(append(takeQuestions(b.hedges), first)) {
				batch.reply(b.findChanged(ctx, second, third, batch.sortedNames()))
			}
		}
	}
}

// findChanged returns the topics of the view that other brokers show with another id, or not at all. Like askBrokers, it asks two
// brokers because one may lag, and makes do with one answer if it gets no other.
func (b *Broker) findChanged(ctx context.Context, second, third *secondLink, names []string) (changed unknownTopics, err error) {
	current := b.current.Load()
	if current == nil {
		return changed, ErrUnavailable
	}
	resp, err := second.topics(ctx, names, nil, *current)
	if err != nil { // that broker may hang; the link now skips it, so the retry asks another one
		resp, err = second.topics(ctx, names, nil, *current)
	}
	if err != nil {
		return changed, err
	}
	changed.addMissing(resp, names, nil)
	parseTopics(resp, &changed)
	b.topics.addDifferences(resp, &changed)
	if resp, err = third.topics(ctx, names, nil, *current, second.addr); err == nil {
		b.topics.addDifferences(resp, &changed)
	}
	return changed, nil
}
