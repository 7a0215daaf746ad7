package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// purpose is the reason for an attempt to mirror a group (a round).
type purpose uint8

const (
	update purpose = iota // the group has changed
	reset                 // like update, but an offset has moved back or was deleted
	verify                // a pass over all groups compares this group with the broker's copy
	retry
	expire  // a pass over all groups while the mirror is off; does not use the brokers
	command // an operator waits for the result; that also holds for the three values below
	flush
	check
	resume
)

// isChange reports whether a round is the first attempt to copy a change that a client has made to the group.
func (p purpose) isChange() bool { return p <= reset }

const (
	// A request that kcoord forwarded before it took a group over can reach the broker after the takeover. These constants say
	// for how long such a request can explain a commit or a member at the broker. A late JoinGroup leaves a member there until
	// its session ends.
	lateCommits = 10 * time.Second
	lateMembers = time.Minute

	lateWrites    = time.Minute // how long a write without an answer may still arrive
	maxLateWrites = 3

	brokerExpiryCheck = 10 * time.Minute // Kafka's default for offsets.retention.check.interval.ms
)

var errJustTaken = errors.New("the broker is still handling requests from before the group was taken: try again in a minute")

// round is one attempt to mirror a group.
type round struct {
	m       *Mirror
	id      string
	purpose purpose
	// hasReset means that an offset has moved back or was deleted in kcoord, and that the mirror has not committed at the broker
	// since then.
	hasReset bool

	Group
	note        note
	needsBroker bool
	broker      *broker // nil if the round has not asked the broker
	atBroker    []cluster.Offset
	description

	isDone     bool // the group needs no further round
	hasWritten bool
	keepsCopy  bool // the mirror is off, so the round has left the broker's copy unchanged
	err        error
}

func (r *round) hasFailed() bool { return r.err != nil && !errors.Is(r.err, ErrBypassed) }

// read reads the group, and decides whether the round needs the broker.
func (r *round) read() {
	if r.Group, r.err = r.m.store.Read(r.id); r.err != nil {
		return
	}
	if r.Note != nil {
		r.note = decodeNote(r.Note)
	}
	switch {
	case r.IsHeld && (r.purpose == resume || r.purpose == command):
		r.err = ownership.ErrHeld
	case r.IsHeld && r.purpose != flush && r.purpose != check:
	case r.Note == nil && (!r.Exists || len(r.Offsets) == 0 && !r.IsConsumer && r.purpose.isChange()), r.purpose == expire:
		r.isDone = true
	case r.purpose == command && !r.m.isOn() && !r.note.isBypassed && (r.Note != nil || r.IsNew):
		r.isDone = true
	default:
		r.needsBroker = true
	}
}

// finish compares the group with the broker's answers, and writes the difference.
func (r *round) finish(ctx context.Context) {
	if r.broker != nil && r.err == nil {
		r.err = r.mirror(ctx)
		r.isDone = r.err == nil && r.purpose != check && !r.note.mayOvertake(r.Offsets)
	}
	if errors.Is(r.err, ErrBypassed) && r.isJustTaken() {
		r.err = nil
		if r.purpose >= command {
			r.err = errJustTaken
		}
		return
	}
	if errors.Is(r.err, ErrBypassed) && r.Exists && r.purpose != check {
		r.note.isBypassed, r.note.atBypass = true, r.atBroker
		_ = r.save() // ignore a failure, because the next round saves the bypass again
	}
	// If kcoord has deleted the group and another client uses it at the broker, the group id belongs to that client.
	if errors.Is(r.err, ErrBypassed) && !r.Exists && (r.purpose == check || r.purpose == flush) {
		r.note.forgetOldWrites(time.Now())
		r.err = r.lateWrite(time.Now())
	}
	if r.Note == nil || r.Exists || r.IsHeld || r.purpose == check {
		return
	}
	// The group was deleted.
	now := time.Now()
	r.note.deleted = cmp.Or(r.note.deleted, now.UnixMilli())
	if r.broker != nil && !r.hasFailed() && !r.keepsCopy || now.Sub(time.UnixMilli(r.note.deleted))-brokerExpiryCheck > r.m.store.Retention() {
		r.note = note{sent: r.note.sent, unanswered: r.note.unanswered}
		r.note.forgetOldWrites(now)
		isBypassed := errors.Is(r.err, ErrBypassed)
		r.isDone, r.err = r.note.encode() == nil, nil
		if isBypassed && r.purpose == command {
			r.err = errors.New("a client that bypasses kcoord has used the group, so it continues at the broker")
		}
	}
	if err := r.save(); err != nil {
		r.isDone, r.err = false, err
	}
}

// isJustTaken reports whether kcoord has only just taken the group over. If so, a commit or a member at the broker may come from
// a request that kcoord forwarded earlier, and not from a client that bypasses kcoord. Such a late commit may be ahead of
// kcoord's offset until its client has repeated the commit.
func (r *round) isJustTaken() bool {
	since := time.Since(time.UnixMilli(r.note.taken)).Abs()
	if o, ok := r.foreign(); ok {
		first, _ := find(r.note.atTake, o)
		return since < lateCommits && o.Offset >= first.Offset
	}
	return since < lateMembers
}

// foreign returns the first offset at the broker that another client seems to have committed. The mirror must not overwrite such
// an offset.
func (r *round) foreign() (cluster.Offset, bool) {
	for _, o := range r.atBroker {
		if r.note.covers(o) {
			continue
		}
		own, hasOwn := find(r.Offsets, o)
		first, _ := find(r.note.atTake, o)
		switch {
		case hasOwn && o.Offset == own.Offset: // equal to kcoord's offset, as after an export or an import
		case (r.Note == nil || r.note.isBypassed && r.note.isBlank()) && !r.IsNew && (!hasOwn || o.Offset < own.Offset): // the broker has kept a stale offset from before the group was imported into kcoord
		case r.note.taken != 0 && hasOwn && first.Offset <= o.Offset && o.Offset < own.Offset: // kcoord forwarded this commit before it took the group over, and the commit arrived late
		default:
			return o, true
		}
	}
	return cluster.Offset{}, false
}

// findBypass returns a *bypass, or nil.
func (r *round) findBypass() error {
	if r.hasMembers {
		return &bypass{kind: BypassMembers, group: r.id}
	}
	o, ok := r.foreign()
	if !ok || r.purpose == resume {
		return nil
	}
	own := "none"
	if found, ok := find(r.Offsets, o); ok {
		own = fmt.Sprint(found.Offset)
	}
	return &bypass{kind: BypassOffsets, group: r.id, mayBeOwnLoss: r.note.lastInSync() <= r.m.started.UnixMilli() && !r.IsNew,
		hasLower: slices.ContainsFunc(r.atBroker, r.isBelowOwn),
		found:    fmt.Sprintf("partition %d of %q has offset %d at the broker, and %s in kcoord", o.Partition, o.Topic, o.Offset, own)}
}

func (r *round) isBelowOwn(o cluster.Offset) bool {
	own, hasOwn := find(r.Offsets, o)
	return hasOwn && o.Offset < own.Offset
}

// mirror makes the broker's offsets equal to kcoord's, unless another client uses the group directly at the broker (a bypass).
func (r *round) mirror(ctx context.Context) error {
	if err := r.findBypass(); err != nil {
		return err
	}
	now := time.Now()
	r.adopt(now)
	if r.needsOwnRetention() {
		for i := range r.Offsets {
			r.Offsets[i].LeaderEpoch = -1 // the versions of OffsetCommit that have a retention time have no leader epoch
		}
	}
	switch {
	case r.purpose == check:
		return r.checkFlush(ctx, now)
	case r.purpose == flush:
		return r.flush(ctx, now)
	case !r.m.isOn():
		r.keepsCopy = true
		return r.save()
	}
	err := r.write(ctx, now)
	switch _, isUnknown := errors.AsType[unknownTopic](err); {
	case isUnknown && r.purpose != command:
		return nil // if the topic was deleted, kcoord deletes its offsets; otherwise the next pass over all groups writes them again
	case err == nil && r.purpose == command && r.note.mayOvertake(r.Offsets):
		return r.lateWrite(now)
	}
	return err
}

// adopt stores the broker's offsets in the mirror's record of the group (r.note). The caller must have checked that no other
// client has committed any of them.
func (r *round) adopt(now time.Time) {
	copies, left := make([]cluster.Offset, 0, len(r.atBroker)), []cluster.Offset(nil)
	mustBeEqual := !r.Exists || r.purpose >= flush
	for _, o := range r.atBroker {
		_, hasOwn := find(r.Offsets, o)
		if mustBeEqual || hasOwn || r.note.covers(o) && !contains(r.note.left, o) {
			copies = append(copies, o)
		} else {
			left = append(left, o)
		}
	}
	r.note.copies, r.note.left = copies, left
	r.note.isBypassed, r.note.atBypass = false, nil
	if r.Exists {
		r.note.deleted = 0
	}
	if now.Sub(time.UnixMilli(r.note.taken)).Abs() > lateCommits {
		r.note.taken, r.note.atTake = 0, nil
	}
	r.note.forgetOldWrites(now)
}

// write is the only method that changes the group at the broker. It records its requests durably before it sends them.
func (r *round) write(ctx context.Context, now time.Time) error {
	steps, before := r.visits(), r.note
	// Rewrite all offsets from time to time. Otherwise the broker would expire the unchanged ones, even if the group has members
	// in kcoord.
	mustRefresh := len(steps) > 0 || r.purpose == flush || now.Sub(time.UnixMilli(r.note.refreshed)).Abs() > min(r.broker.retention/4, 24*time.Hour)
	// An operator may reset an offset to the value that the broker already has. Write the offset anyway. After kcoord is restored
	// from a backup, the newer commit time at the broker is the only sign of that reset.
	mayHaveReset := r.hasReset || max(r.note.written, r.note.refreshed) < min(r.Committed.UnixMilli(), r.m.missed.Load())
	changed := make([]cluster.Offset, 0, len(r.Offsets))
	for _, o := range r.Offsets {
		if there, _ := find(r.atBroker, o); there != o || mustRefresh || mayHaveReset {
			changed = append(changed, o)
		}
	}
	if len(changed) > 0 {
		r.note.sent = append(slices.Clone(before.sent[max(len(before.sent)+1-maxLateWrites, 0):]), write{now.UnixMilli(), changed})
		steps = append(steps, func(ctx context.Context) error { return r.writeOffsets(ctx, changed, before.sent, now) })
	}
	if stale := without(r.note.copies, r.Offsets); len(stale) > 0 || !r.Exists && r.form != missing {
		steps = append(steps, func(ctx context.Context) error { return r.delete(ctx, stale) })
	}
	if r.missingEpochs() > 0 {
		steps = append(steps, r.raiseEpoch)
	}
	if len(steps) > 0 {
		r.note.unanswered = now.UnixMilli()
		if err := r.save(); err != nil {
			return err
		}
		r.note.unanswered = before.unanswered
	}
	var first error
	for _, step := range steps {
		err := step(ctx)
		_, isUnanswered := errors.AsType[unanswered](err)
		if isUnanswered && cluster.MayArrive(err) {
			r.note.unanswered = time.Now().UnixMilli()
		}
		if isUnanswered || errors.Is(err, ErrBypassed) {
			first = err
			break
		}
		first = cmp.Or(first, err)
	}
	hasNoCopies := len(r.Offsets) == 0 || r.note.isBlank() // r.note can be blank although kcoord has offsets, if the broker has refused them all
	if hasNoCopies && (r.form > missing || r.hasWritten || len(r.atBroker) > 0) {
		r.note.refreshed = cmp.Or(r.note.refreshed, now.UnixMilli()) // the broker still has an empty group, so r.note must stay stored; encode would drop it if it were blank
	}
	return cmp.Or(first, r.save())
}

// writeOffsets commits offsets at the broker. The caller must already have added this commit to r.note.sent. The argument earlier
// contains the other entries of r.note.sent.
func (r *round) writeOffsets(ctx context.Context, offsets []cluster.Offset, earlier []write, now time.Time) error {
	written, err := r.commit(ctx, offsets)
	if isAnswer(err) {
		r.note.sent = earlier
		if len(written) > 0 && len(offsets) == len(r.Offsets) {
			r.note.refreshed = now.UnixMilli()
		}
	}
	if len(written) > 0 {
		r.hasWritten, r.hasReset, r.note.written = true, false, time.Now().UnixMilli()
	}
	r.note.copies = append(written, without(r.note.copies, written)...)
	slices.SortFunc(r.note.copies, cluster.ByPartition)
	return err
}

// delete deletes the broker's copies of offsets that kcoord no longer has. If kcoord no longer has the group, it deletes the
// whole group at the broker.
func (r *round) delete(ctx context.Context, stale []cluster.Offset) (err error) {
	gone := stale
	if r.Exists {
		gone, err = r.broker.deleteOffsets(ctx, r.id, stale)
	} else {
		err = r.broker.deleteGroup(ctx, r.id)
	}
	if err != nil {
		return err
	}
	r.hasWritten = true
	r.note.copies = without(r.note.copies, gone) // not before the deletion: if the broker had an offset that copies lacks, the mirror would take it for another client's
	return nil
}

// without returns the elements of offsets whose partitions do not appear in others.
func without(offsets, others []cluster.Offset) (rest []cluster.Offset) {
	for _, o := range offsets {
		if _, ok := find(others, o); !ok {
			rest = append(rest, o)
		}
	}
	return rest
}

// save stores the mirror's record of the group (r.note) if that record has changed.
func (r *round) save() error {
	encoded := r.note.encode()
	if bytes.Equal(encoded, r.Note) {
		return nil
	}
	err := r.m.store.Note(r.id, encoded)
	if err == nil {
		r.Note = encoded
	}
	return err
}
