package upstream

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/wait"
)

// verifiedFor is how long Verify reuses an answer, from the start of its question. It limits the brokers' load. It must
// be shorter than the time to create a deleted topic again, and Kafka's controller lingers for 25 ms before each write.
const verifiedFor = 20 * time.Millisecond

// verification is the state of Verify. Topics.mu guards it.
type verification struct {
	askedAt     map[string]time.Time // by name; each refresh clears it
	silentSince time.Time            // the first timeout since the latest answer, or zero
	timedOutAt  time.Time            // the latest timeout
	isSuspended bool                 // the brokers hang, so Verify does not ask before their next answer
	failedAt    time.Time            // the first failed question or refresh since the latest answer, or zero
}

func (v *verification) noteFailure(now time.Time) {
	if v.failedAt.IsZero() {
		v.failedAt = now
	}
}

func (v *verification) noteAnswer() { v.isSuspended, v.failedAt = false, time.Time{} }

// SilentSince returns the time since which Verify has had no answer from any broker. It is zero while they answer.
func (t *Topics) SilentSince() time.Time {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.verification.failedAt
}

// Verify asks the brokers whether names still have the ids in the view. If a topic was created again, Verify waits until
// OnDeleted has succeeded and the view has the new id. It fails if that outlasts the context, or if the brokers disagree.
//
// Verify succeeds if no broker answers, because commits go on while the brokers are down. SilentSince tells the difference.
func (t *Topics) Verify(ctx context.Context, names []string) error {
	for chunk := range slices.Chunk(names, maxNamed) {
		if err := t.verify(ctx, chunk); err != nil {
			return err
		}
	}
	return nil
}

func (t *Topics) verify(ctx context.Context, names []string) error {
	for {
		err := errDeleting
		if t.deletingAmong(names).names == nil {
			err = t.askUnverified(ctx, names)
		}
		if err == nil || wait.Sleep(ctx, verifiedFor) != nil {
			return err
		}
	}
}

// askUnverified asks for the names without a recent answer. After an error, another attempt may succeed.
func (t *Topics) askUnverified(ctx context.Context, names []string) error {
	began := time.Now()
	names = t.unverified(names, began)
	if len(names) == 0 {
		return nil
	}
	mustRepeat := func(err error) bool { return errors.Is(err, errDeleting) || isUnconfirmed(err, names) }
	err := t.askHedged(ctx, names)
	if err != nil && !mustRepeat(err) && ctx.Err() == nil { // a new connection may help
		err = t.askHedged(ctx, names)
	}
	if !mustRepeat(err) && t.deletingAmong(names).names != nil {
		err = errDeleting
	}
	if err != nil && !mustRepeat(err) && ctx.Err() != nil {
		return t.noteSilence(err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.verification.silentSince = time.Time{}
	if mustRepeat(err) {
		return err
	}
	if isAnswer(err) {
		t.verification.failedAt = time.Time{}
	} else {
		t.verification.noteFailure(began)
	}
	for _, name := range names {
		t.verification.askedAt[name] = began
	}
	return nil
}

// isAnswer reports whether a broker has responded, if only with an error for a topic.
func isAnswer(err error) bool {
	_, isRefusal := errors.AsType[*kerr.Error](err)
	_, isDisputed := errors.AsType[unconfirmed](err)
	return err == nil || isRefusal || isDisputed || errors.Is(err, errMissing)
}

func (t *Topics) unverified(names []string, now time.Time) (due []string) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.down != nil && !isUnconfirmed(t.down, names) || t.verification.isSuspended {
		return nil
	}
	for _, name := range names {
		if now.Sub(t.verification.askedAt[name]) >= verifiedFor {
			due = append(due, name)
		}
	}
	return due
}

// maxSilencePause is the longest time between two timeouts that count as one silence.
const maxSilencePause = time.Minute

// noteSilence handles a question that has timed out. It returns the timeout while the link may still move to another broker.
func (t *Topics) noteSilence(timeout error) error {
	hasOthers := t.b.gateway() && len(t.b.liveAddresses()) > 1
	t.mu.Lock()
	defer t.mu.Unlock()
	v := &t.verification
	now := time.Now()
	if v.silentSince.IsZero() || now.Sub(v.timedOutAt) > maxSilencePause {
		v.silentSince = now
	}
	v.timedOutAt = now
	if hasOthers && time.Since(v.silentSince) < t.b.o.Timeout {
		return timeout
	}
	v.isSuspended = true
	v.noteFailure(v.silentSince)
	return nil
}
