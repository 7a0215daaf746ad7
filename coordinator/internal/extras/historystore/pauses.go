package historystore

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/internal/codec/varint"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/wait"
)

// pauseStream stores the periods in which the history was off (pauses). It has a single record, in the first shard. The record's
// key is the stream's prefix, and its value has two varints for each pause.
const pauseStream history.Stream = 'o'

// pause is a time during which the history was off, in milliseconds. The field until is 0 while it lasts.
type pause struct{ since, until int64 }

// recording says whether the history is on or off at this node, and since when.
type recording struct {
	isOn    bool
	since   atomic.Int64  // in milliseconds
	changed chan struct{} // tells keepPauses that since has moved back
}

// applyTo returns the stored pauses, updated with the pause that this node has begun or ended.
func (r *recording) applyTo(stored []pause) []pause {
	all, since, last := slices.Clone(stored), r.since.Load(), len(stored)-1
	isPaused := last >= 0 && all[last].until == 0
	switch {
	case isPaused && r.isOn:
		all[last].until = max(since, all[last].since)
	case isPaused:
		all[last].since = min(since, all[last].since)
	case !r.isOn:
		all = append(all, pause{since: since})
	}
	return all
}

// Passed tells the keeper that the watcher has read a change that was made at the given time. If the history is off, that change
// is not recorded, so the period that the history reports as a gap must include it. Passed therefore moves the start of that
// period back to the given time, even if kcoord was not running then. Only one goroutine may call Passed.
func (k *Keeper) Passed(millis int64) {
	if r := &k.recording; !r.isOn && millis < r.since.Load() {
		r.since.Store(millis)
		wait.Signal(r.changed)
	}
}

// Pauses returns a history.Gap for each period in which the history was off. If it is still off, the last gap ends at the current
// time.
func (k *Keeper) Pauses() (gaps []history.Event, _ error) {
	stored, err := k.loadPauses()
	if err != nil {
		return nil, err
	}
	for _, p := range k.recording.applyTo(stored) {
		gap := history.Event{Kind: history.Gap, Detail: history.WasOff.Phrase(), Since: time.UnixMilli(p.since), At: time.UnixMilli(p.until)}
		if p.until == 0 {
			gap.At = time.Now()
		}
		gaps = append(gaps, gap)
	}
	return gaps, nil
}

func (k *Keeper) loadPauses() (all []pause, err error) {
	err = k.stores[0].scan(pauseStream.Prefix(), pauseStream.Prefix(), func(_, value []byte) error {
		for r := (varint.Reader{Rest: value}); len(r.Rest) > 0; {
			all = append(all, pause{since: r.Int(), until: r.Int()})
		}
		return nil
	})
	return all, err
}

// keepPauses stores each time at which the history is turned off or on. It does not log its errors, because the periodic scans of
// the history run into the same errors.
func (k *Keeper) keepPauses(ctx context.Context) {
	for ctx.Err() == nil {
		var retry <-chan time.Time
		if k.storePauses(ctx) != nil {
			retry = time.After(k.config.Load().SampleInterval)
		}
		select {
		case <-retry:
		case <-k.recording.changed:
		case <-ctx.Done():
		}
	}
}

func (k *Keeper) storePauses(ctx context.Context) error {
	stored, err := k.loadPauses()
	if err != nil {
		return err
	}
	expiry := k.limits(0).expiry
	all := slices.DeleteFunc(k.recording.applyTo(stored), func(p pause) bool { return p.until != 0 && p.until < expiry })
	if slices.Equal(all, stored) {
		return nil
	}
	if len(stored) == 0 { // an empty history has no gap to record
		if has, err := k.hasGroupRecords(); err != nil || !has {
			return err
		}
	}
	var value []byte
	for _, p := range all {
		value = binary.AppendVarint(binary.AppendVarint(value, p.since), p.until)
	}
	return k.stores[0].put(ctx, []history.Record{{Key: pauseStream.Prefix(), Value: value}})
}

func (k *Keeper) hasGroupRecords() (bool, error) {
	prefix := []byte(history.KeyPrefix)
	for _, s := range k.stores[:len(k.groups)] {
		err := s.scan(prefix, prefix, func(_, _ []byte) error { return errPageFull })
		if errors.Is(err, errPageFull) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
	}
	return false, nil
}
