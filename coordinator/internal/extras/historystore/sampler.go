package historystore

import (
	"bytes"
	"context"
	"hash/fnv"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// These constants limit a group's record of recent samples. It is rewritten with each sample, so it must stay small.
	maxRecentSamples = 16
	maxRecentBytes   = 2 << 10

	// These pauses limit the CPU time of sampling, and of the storage work that it causes: copying records from the log to the
	// key table, and compactions. The pauses add up to one second for 250 groups with ten partitions each.
	pausePerGroup  = 3200 * time.Microsecond
	pausePerOffset = 80 * time.Microsecond
	pausePerLoad   = 5 * time.Millisecond
	// stepPause limits the size of one write. The sampler rests after each write, for a time that grows with each group in it. It
	// stops adding groups when this time reaches stepPause.
	stepPause = 800 * time.Millisecond
)

// keepSampling samples the offsets of the changed groups in all shards, once in each SampleInterval. If one pass takes longer
// than that, the next one follows at once.
func (k *Keeper) keepSampling(ctx context.Context) {
	for began := time.Now(); wait.Sleep(ctx, k.config.Load().SampleInterval-time.Since(began)) == nil; {
		began = time.Now()
		for i := range k.groups {
			if err := k.sampleShard(ctx, i); err != nil {
				k.report(ctx, err, "the progress of some groups could not be added to the history")
			}
		}
		k.latestRound.Store(int64(time.Since(began)))
	}
}

func (k *Keeper) sampleShard(ctx context.Context, i int) error {
	if k.disk.Level() >= diskspace.Blocked {
		return nil // the groups stay marked as unsampled, so a later call samples them
	}
	s := sampler{k: k, shard: k.groups[i], store: k.stores[i]}
	if err := shards.Look(s.shard, func(m *group.Machine) { s.machine, s.ids = m, m.Unsampled() }); err != nil {
		return err
	}
	for len(s.ids) > 0 {
		var pause time.Duration
		err := s.store.locked(ctx, func() error {
			batch := new(Batch)
			pause = s.take(batch)
			return s.write(ctx, batch)
		})
		if err != nil {
			return err
		}
		if err := wait.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}

// sampler takes one round of offset samples from the groups of one shard.
type sampler struct {
	k       *Keeper
	shard   shards.Group
	store   *store
	machine *group.Machine
	ids     []string // the groups that remain
	changes []history.Change
}

// take adds the samples of the next few groups to a batch, and returns the pause that must follow this work.
func (s *sampler) take(batch *Batch) (pause time.Duration) {
	for ; len(s.ids) > 0 && pause < stepPause; s.ids = s.ids[1:] {
		id := s.ids[0]
		var at time.Time
		wasInMemory, err := s.shard.LookAt(id, func(m shards.GroupMachine) {
			s.changes, _ = m.(*group.Machine).Sample(id, s.changes[:0])
			at = s.k.dates.Now()
		})
		pause += pausePerGroup
		if !wasInMemory {
			pause += pausePerLoad
		}
		if err == nil && len(s.changes) > 0 && len(id) <= history.MaxID {
			batch.AddSample(id, at, s.changes)
			pause += time.Duration(len(s.changes)) * pausePerOffset
		}
	}
	return pause
}

// write adds samples to the histories of their groups.
func (s *sampler) write(ctx context.Context, batch *Batch) error {
	// Wait for the shard's log first. The samples may contain commits that are not durable yet, and the shard would lose these in
	// a failure.
	if err := awaitDurable(ctx, s.store); err != nil {
		return err
	}
	isSame := false
	s.shard.Look(func(m shards.GroupMachine) { isSame = m == s.machine })
	if !isSame {
		return shard.ErrFailed
	}
	return s.k.writeLocked(ctx, s.store, batch)
}

// extend appends a sample (next) to a group's record of recent samples (recent), and returns the records to write. The last of
// them replaces recent. If recent was full, or the clock has gone back, the result also has a record that saves the old contents
// of recent in olderSamples. The result is empty if the latest sample has the same time as next.
func extend(recent record, next *sample) (records []record) {
	c, _ := parseChunk(recent.value)
	var latest sample
	r := c.open()
	for nextSample(&r, &latest) {
	}
	switch {
	case r.IsDamaged || c.isCompressed || latest.offsets == nil:
		c, latest = chunk{}, sample{}
	case next.at == latest.at:
		return nil
	case next.at < latest.at, c.count >= maxRecentSamples, len(c.body) >= maxRecentBytes:
		// Put a hash into the key to keep it unique, because two chunks can begin at the same time after the clock has gone back.
		hash := fnv.New64a()
		hash.Write(recent.value)
		key := history.Key{Stream: olderSamples, Name: recent.Name, At: time.UnixMilli(c.first), Sequence: hash.Sum64()}
		records = append(records, record{key, bytes.Clone(recent.value)})
		c, latest = chunk{}, sample{}
	}
	c.body = append(make([]byte, 0, len(c.body)+32+4*len(next.offsets)), c.body...)
	c.addSample(&latest, next)
	return append(records, record{recent.Key, c.bytes()})
}
