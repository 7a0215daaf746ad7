package historystore

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/internal/calendar"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/history"
)

// Config contains the settings whose names begin with "history.". Zero numbers stand for the defaults.
type Config struct {
	// Enabled makes the state machines write events, and report the groups that have changed. An existing history expires whether
	// or not Enabled is set.
	Enabled        bool
	Retention      time.Duration
	MaxBytes       int
	SampleInterval time.Duration
}

// Stats describes the history of a node.
type Stats struct {
	// Bytes estimates the size on disk. Until the first scan of the whole history has ended, it counts only the bytes that this
	// node has written.
	Bytes         int64
	Samples       int64 // written by this node
	DroppedEvents int64 // deleted by this node before they had expired
	// TopicsSince is when this node first recorded the internal topics of Streams applications, in Unix milliseconds; 0: not yet.
	TopicsSince int64
}

// Keeper maintains the history of all shards of a node.
type Keeper struct {
	groups shards.Groups
	stores []*store        // the stores of the group shards, followed by those of the transaction shards
	disk   *diskspace.Disk // may be nil
	dates  *calendar.Calendar
	log    zerolog.Logger
	config atomic.Pointer[Config]

	measured, grown  atomic.Int64 // the size on disk at the latest walk, and its growth since
	samples, dropped atomic.Int64 // see Stats
	latestRound      atomic.Int64 // how long the latest round of samples took, in nanoseconds
	topicsSince      atomic.Int64 // see Stats
	mustWalk         atomic.Bool  // a pass over the whole history is due, because the settings are new or the latest pass has failed
	hints            hints
	changes          changeLog
	recording        recording

	// Only the goroutine that runs walk uses these fields.
	grownBeforeWalk int64     // the part of grown that the running walk will measure
	warned          time.Time // when a pass over the history last logged that it has dropped events
}

// New returns the keeper of some shards. It reads nothing.
func New(c Config, groups shards.Groups, txns shards.Txns, dates *calendar.Calendar, disk *diskspace.Disk, log zerolog.Logger) *Keeper {
	k := &Keeper{groups: groups, dates: dates, disk: disk, log: log}
	for _, s := range groups {
		k.stores = append(k.stores, newStore(s))
	}
	for _, s := range txns {
		k.stores = append(k.stores, newStore(s))
	}
	k.recording.isOn, k.recording.changed = c.Enabled, make(chan struct{}, 1)
	k.recording.since.Store(time.Now().UnixMilli())
	k.Configure(c)
	return k
}

// Configure changes the history's limits and its sample interval. The background work uses them from its next pass on.
func (k *Keeper) Configure(c Config) {
	c.Retention, c.MaxBytes, c.SampleInterval = cmp.Or(c.Retention, 30*24*time.Hour), cmp.Or(c.MaxBytes, 1<<30), cmp.Or(c.SampleInterval, time.Minute)
	if previous := k.config.Swap(&c); previous == nil || *previous != c {
		k.mustWalk.Store(true)
	}
}

// Run does the background work until the context ends. It samples the offsets of groups, and periodically scans the history to
// pack and trim it.
func (k *Keeper) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { k.keepSampling(ctx) })
	running.Go(func() { k.keepWalking(ctx) })
	running.Go(func() { k.keepPauses(ctx) })
	running.Wait()
}

// Spacing returns the usual time between two samples that have the given age, for a group that keeps committing.
func (k *Keeper) Spacing(age time.Duration) time.Duration {
	return max(k.MinSpacing(age), time.Duration(k.latestRound.Load()))
}

// Written counts an event that a shard's state machine has written. It does not wait for the disk.
func (k *Keeper) Written(w history.Written) {
	k.grown.Add(diskSize(w.Bytes))
	k.hints.addNew(w)
	k.changes.add(w.Name)
}

// Stats returns the state of the history. It does not wait.
func (k *Keeper) Stats() Stats {
	return Stats{Bytes: max(k.measured.Load()+k.grown.Load(), 0), Samples: k.samples.Load(), DroppedEvents: k.dropped.Load(), TopicsSince: k.topicsSince.Load()}
}

// report logs an error, unless the node is closing or a shard has logged the cause.
func (k *Keeper) report(ctx context.Context, err error, message string) {
	if ctx.Err() == nil && !errors.Is(err, shard.ErrFailed) && !errors.Is(err, shard.ErrLoading) {
		k.log.Warn().Err(err).Msg(message)
	}
}
