package historystore

import (
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// These constants schedule the walks, which are passes over the whole history that measure and trim it. A walk runs
	// walksPerRetention times in each retention time, and at least every maxWalkInterval. It also runs when the history has grown
	// by maxGrowth bytes.
	walksPerRetention = 32
	maxWalkInterval   = 6 * time.Hour
	maxGrowth         = 128 << 20

	// These pauses limit a walk to a few percent of a core. The pauses for each byte refer to the size on disk.
	scanPausePerByte    = 20 * time.Nanosecond
	rewritePausePerByte = 100 * time.Nanosecond
	rewritePausePerName = time.Millisecond
)

// keepWalking runs a pass over the history (see walk) whenever one is due. It delays the first pass, so that kcoord starts
// faster.
func (k *Keeper) keepWalking(ctx context.Context) {
	var latest time.Time
	for k.awaitWalk(ctx) == nil {
		c := k.config.Load()
		isDue := k.mustWalk.Swap(false) || time.Since(latest) >= min(c.Retention/walksPerRetention, maxWalkInterval)
		if size := k.Stats().Bytes; !isDue && k.grown.Load() < maxGrowth && size <= k.disk.Limit(size, int64(c.MaxBytes)) {
			continue
		}
		latest = time.Now()
		if err := k.walk(ctx, int64(c.MaxBytes)); err != nil {
			k.mustWalk.Store(true)
			k.report(ctx, err, "the history could not be trimmed; kcoord will try again")
		}
	}
}

// awaitWalk waits until the next walk through the history may begin. It returns early if disk space becomes short.
func (k *Keeper) awaitWalk(ctx context.Context) error {
	const poll = 3 * time.Second
	left := min(k.config.Load().SampleInterval, time.Minute)
	for ; k.disk != nil && left > poll; left -= poll {
		if err := wait.Sleep(ctx, poll); err != nil || k.disk.Level() >= diskspace.Short {
			return err
		}
	}
	return wait.Sleep(ctx, left)
}

// pauseWalk throttles a walk, which is a pass over the whole history. It skips the pause if the history has grown by more than an
// eighth of its limit during the walk. The extra load then matters little, because the clients that write so many events cause
// much more work than the walk does.
func (k *Keeper) pauseWalk(ctx context.Context, d time.Duration) error {
	if k.grown.Load()-k.grownBeforeWalk > int64(k.config.Load().MaxBytes/8) {
		d = 0
	}
	return wait.Sleep(ctx, d)
}

// walk measures the history and does the rewrites that are due. If the history is close to the limit, walk trims it to
// seven eighths of the limit, so that the next walk is not due at once.
func (k *Keeper) walk(ctx context.Context, setting int64) error {
	k.grownBeforeWalk = k.grown.Load()
	names := new(census)
	for _, s := range k.stores {
		if err := k.measure(ctx, s, names); err != nil {
			return err
		}
	}
	k.measured.Store(names.bytes)
	k.grown.Add(-k.grownBeforeWalk)
	k.grownBeforeWalk = 0
	limit := k.disk.Limit(names.bytes, setting)
	if names.bytes <= limit-limit/16 {
		return nil
	}
	shares, dropped := names.divide(limit-limit/8), k.dropped.Load()
	for _, s := range k.stores {
		if err := k.trim(ctx, s, shares); err != nil {
			return err
		}
	}
	if dropped = k.dropped.Load() - dropped; dropped > 0 && time.Since(k.warned) >= time.Hour {
		k.warned = time.Now()
		cause, remedy := "the history is full", "raise history.max.bytes"
		if limit < setting {
			cause, remedy = "the disk is short of space", "free some space"
		}
		k.log.Warn().Int64("events", dropped).Int64("history.max.bytes", setting).
			Msgf("%s, so the largest histories have lost their oldest events: %s to keep more", cause, remedy)
	}
	return nil
}

// measure adds the size of each history in a shard to the census. If the history of a group or transactional id is due for a
// rewrite, measure rewrites it first.
func (k *Keeper) measure(ctx context.Context, s *store, names *census) error {
	var arrivals []arrival
	var sizes []int64 // sizes[i] belongs to arrivals[i]
	count := func(u *usage) {
		if u.isEstablished() {
			names.add(0, u.size)
		} else if u.size > 0 {
			arrivals, sizes = append(arrivals, arrivalOf(u)), append(sizes, u.size)
		}
	}
	b := rewrites{k: k, s: s, done: func(_, after *usage) { count(after) }}
	err := k.eachUsage(ctx, s, func(u *usage) error {
		if u.needsRewrite(k.limits(maxShare)) {
			return b.add(ctx, u, maxShare)
		}
		count(u)
		return nil
	})
	if err != nil {
		return err
	}
	if err := b.flush(ctx); err != nil {
		return err
	}
	sorted := slices.Sorted(slices.Values(arrivals))
	for i, a := range arrivals {
		names.add(a.classAmong(sorted), sizes[i])
	}
	return nil
}

// trim rewrites the histories in a shard that exceed their share of the disk space.
func (k *Keeper) trim(ctx context.Context, s *store, shares shares) error {
	var arrivals []arrival
	err := k.eachUsage(ctx, s, func(u *usage) error {
		if !u.isEstablished() {
			arrivals = append(arrivals, arrivalOf(u))
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.Sort(arrivals)
	b := rewrites{k: k, s: s, done: func(before, after *usage) { k.measured.Add(after.size - before.size) }}
	err = k.eachUsage(ctx, s, func(u *usage) error {
		share := shares.of(0)
		if !u.isEstablished() {
			share = shares.of(arrivalOf(u).classAmong(arrivals))
		}
		if u.size <= share {
			return nil
		}
		return b.add(ctx, u, share)
	})
	if err != nil {
		return err
	}
	return b.flush(ctx)
}

// rewrites is a batch of groups or transactional ids in one shard, whose histories are rewritten together.
type rewrites struct {
	k    *Keeper
	s    *store
	done func(before, after *usage) // called for each entity whose history is completely rewritten

	names  []usage
	shares []int64 // shares[i] is the disk space that names[i] may take
	size   int64   // the total size on disk of the histories in names
}

func (b *rewrites) add(ctx context.Context, u *usage, share int64) error {
	b.names, b.shares, b.size = append(b.names, *u), append(b.shares, share), b.size+u.size
	if len(b.names) < 256 && b.size < pageSize {
		return nil
	}
	return b.flush(ctx)
}

func (b *rewrites) flush(ctx context.Context) error {
	pause := time.Duration(len(b.names))*rewritePausePerName + time.Duration(b.size)*rewritePausePerByte
	for len(b.names) > 0 {
		if err := b.s.locked(ctx, func() error { return b.step(ctx) }); err != nil {
			return err
		}
	}
	b.size = 0
	return b.k.pauseWalk(ctx, pause)
}

// step rewrites the histories of the groups and transactional ids in b.names. If a history has too many records for one step, its
// name stays in that list.
func (b *rewrites) step(ctx context.Context) error {
	var writes []history.Record
	unfinished, dropped := 0, 0
	for i := range b.names {
		before, l := &b.names[i], b.k.limits(b.shares[i])
		old, isAll, err := b.s.loadOldest(before.name)
		if err != nil {
			return err
		}
		records, n := rewrite(before.name, old, l)
		written := len(writes)
		writes, dropped = appendChanges(writes, old, records), dropped+n
		if !isAll && len(writes) > written {
			b.names[unfinished], b.shares[unfinished] = *before, l.share
			unfinished++
			continue
		}
		after := usage{name: before.name}
		for i := range records {
			after.add(&records[i], l)
		}
		b.done(before, &after)
	}
	b.names, b.shares = b.names[:unfinished], b.shares[:unfinished]
	if err := b.s.put(ctx, writes); err != nil {
		return err
	}
	b.k.dropped.Add(int64(dropped))
	return nil
}

// loadOldest reads the history records of a group or transactional id. It keeps the oldest records of each stream, up to about
// twice maxShare bytes. isAll is false if it has left some out.
func (s *store) loadOldest(name entity.Name) (records []record, isAll bool, err error) {
	var sizes [256]int64
	isAll = true
	err = s.load(name, allStreams, func(r record) {
		if sizes[r.Stream] > 2*maxShare {
			isAll = false
			return
		}
		sizes[r.Stream] += r.size()
		r.value = slices.Clone(r.value)
		records = append(records, r)
	})
	return records, isAll, err
}
