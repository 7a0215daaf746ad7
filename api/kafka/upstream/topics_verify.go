package upstream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

// verifiedFor is how long Verify reuses a broker's answer, counted from the start of the request. The reuse limits the load on
// the brokers. verifiedFor must be shorter than the time that it takes to create a deleted topic again. That takes at least 25
// ms, because Kafka's controller waits that long before each write.
const verifiedFor = 20 * time.Millisecond

// verifyWait limits one call of Verify; withVerifyWait can double it. It must be long enough that a slow broker delays a fetch
// instead of failing it, because some libraries retry an error for less than a second. It must not be much longer, because
// heartbeats wait behind the request, and a session may be as short as 6 s.
const verifyWait = 2500 * time.Millisecond

// verification is the state of Verify. Topics.mu guards it.
type verification struct {
	askedAt     map[string]time.Time // when the latest successful request for each topic name began; each refresh clears the map
	silentSince time.Time            // the first timeout since the latest answer, or zero
	timedOutAt  time.Time            // the latest timeout
	slowAt      time.Time            // when the latest slow response arrived
	isSuspended bool                 // the brokers hang, so Verify fails at once until a broker answers again
}

var errSilent = fmt.Errorf("%w: the latest question has got no answer", ErrUnavailable)

// Verify asks the brokers whether topics still have the ids that the view shows. If a topic was deleted and created again, Verify
// waits until OnDeleted has succeeded and the view has the new id. It fails if the brokers disagree, or if no broker describes the
// topics in time.
func (t *Topics) Verify(ctx context.Context, names []string) error {
	ctx, cancel := t.withVerifyWait(ctx)
	defer cancel()
	for chunk := range slices.Chunk(names, maxNamed) {
		if err := t.verify(ctx, chunk); err != nil {
			return err
		}
	}
	return nil
}

// withVerifyWait returns a context that ends after verifyWait. It lasts twice as long if a slow response arrives meanwhile,
// because the question may have been queued behind it. That can cost a member with a very short session a rebalance. Without the
// longer wait, every retry would be queued in the same way, and no consumer could start while the broker is slow.
func (t *Topics) withVerifyWait(ctx context.Context) (context.Context, func()) {
	began := time.Now()
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(verifyWait, func() {
		t.mu.RLock()
		isSlow := t.verification.slowAt.After(began)
		t.mu.RUnlock()
		if isSlow {
			_ = wait.Sleep(ctx, verifyWait) // ends early when Verify returns
		}
		cancel(context.DeadlineExceeded)
	})
	return ctx, func() { timer.Stop(); cancel(nil) }
}

// noteResponse is called with each Metadata response on the link that the questions share.
func (t *Topics) noteResponse(sentAt time.Time) {
	if time.Since(sentAt) >= slowList {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.verification.slowAt = time.Now()
	}
}

func (t *Topics) verify(ctx context.Context, names []string) error {
	for isFirst := true; ; isFirst = false {
		err := errDeleting
		if t.deletingAmong(names).names == nil {
			err = t.askUnverified(ctx, names)
		}
		if isFirst && err != nil && !mayEndSoon(err) && ctx.Err() != nil { // only the first attempt has the full time, so only its timeout shows that brokers hang
			t.noteSilence()
		}
		if !mayEndSoon(err) || wait.Sleep(ctx, verifiedFor) != nil {
			return err
		}
	}
}

// mayEndSoon reports whether an error is probably temporary. Such errors are usual just after a topic was deleted and created
// again.
func mayEndSoon(err error) bool { return errors.Is(err, errDeleting) || errors.Is(err, errDisputed) }

// askUnverified asks the brokers about those of the named topics that they have not confirmed recently.
func (t *Topics) askUnverified(ctx context.Context, names []string) error {
	began := time.Now()
	names, err := t.unverified(names, began)
	if len(names) == 0 {
		return err
	}
	widened := t.withRecent(names)
	err = t.askAndNote(ctx, widened, began)
	// Retry once: the error may concern another topic, or a new connection may help.
	if err != nil && (len(widened) > len(names) || !mayEndSoon(err)) && ctx.Err() == nil {
		err = t.askAndNote(ctx, names, began)
	}
	return err
}

func (t *Topics) askAndNote(ctx context.Context, names []string, began time.Time) error {
	err := t.askHedged(ctx, names)
	if err == nil && t.deletingAmong(names).names != nil {
		err = errDeleting
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil || mayEndSoon(err) || ctx.Err() == nil {
		t.verification.silentSince = time.Time{}
	}
	for _, name := range names {
		if err == nil {
			t.verification.askedAt[name] = began
		} else {
			delete(t.verification.askedAt, name) // so withRecent does not add it to other questions
		}
	}
	return err
}

// maxRecentPartitions limits the work that withRecent adds to a question to about 2 ms, a tenth of verifiedFor.
const maxRecentPartitions = 2000

// withRecent adds all topics that were verified since the latest refresh, if one of the named topics is among them. A lag
// exporter fetches one group after the other, so it then needs one question in each verifiedFor, and not one for each group. If
// the topics do not fit into one quick question, withRecent adds none.
func (t *Topics) withRecent(names []string) []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	recent := t.verification.askedAt
	if len(recent)+len(names) > maxNamed || !slices.ContainsFunc(names, func(name string) bool { return !recent[name].IsZero() }) {
		return names
	}
	all, partitions := slices.Clone(names), 0
	for name := range recent {
		if topic := t.byName[name]; topic != nil && !slices.Contains(names, name) {
			all, partitions = append(all, name), partitions+int(topic.Partitions)
		}
	}
	if partitions > maxRecentPartitions {
		return names
	}
	return all
}

// unverified returns the topics that the brokers have not confirmed recently. While the brokers are down, it returns an error at
// once. Waiting would delay the client's request, and the heartbeats that are queued behind it.
func (t *Topics) unverified(names []string, now time.Time) (due []string, _ error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	switch {
	case t.verification.isSuspended:
		return nil, errSilent
	case t.down != nil && !t.b.canMoveOn():
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, t.down)
	}
	for _, name := range names {
		if now.Sub(t.verification.askedAt[name]) >= verifiedFor {
			due = append(due, name)
		}
	}
	return due, nil
}

// IsSilent reports whether the latest attempt to read the topics has failed or timed out. It does not wait.
func (t *Topics) IsSilent() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.verification.isSuspended || t.down != nil
}

// canMoveOn reports whether kcoord could ask another broker for the topics if the current one does not answer.
func (b *Broker) canMoveOn() bool { return b.gateway() && len(b.Live()) > 1 }

// maxSilencePause is the longest time between two timeouts that still count as the same outage of the brokers.
const maxSilencePause = time.Minute

// noteSilence records that a request for topics has timed out. Later calls of Verify then fail at once, unless kcoord may still
// switch to another broker.
func (t *Topics) noteSilence() {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := &t.verification
	now := time.Now()
	if v.silentSince.IsZero() || now.Sub(v.timedOutAt) > maxSilencePause {
		v.silentSince = now
	}
	v.timedOutAt = now
	v.isSuspended = !t.b.canMoveOn() || now.Sub(v.silentSince) >= t.b.o.Timeout
}
