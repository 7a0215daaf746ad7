package mirror

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/wait"
)

// maxAwait limits how long an operator's command waits for the mirror. After this time, Await starts no further attempt to copy
// the group's offsets to the broker. The same limit applies to each attempt.
const maxAwait = 5 * time.Second

// Config contains the settings of the mirror. The zero value turns it off.
type Config struct {
	Enabled  bool
	Interval time.Duration // how long a change waits for later changes of its group
	Rate     int           // groups per second; a large group counts once for each 100 offsets
}

// Group is the durable state of a group in kcoord.
type Group struct {
	Offsets []cluster.Offset // committed, never pending
	Note    []byte           // the mirror's encoded record of the group, or nil
	Exists  bool             // false if the group was deleted; only Note may be left then
	IsNew   bool             // the broker had no group with this id when kcoord created it
	IsHeld  bool             // the group is moving between kcoord and the broker

	Committed  time.Time           // when the latest offset was committed
	IsConsumer bool                // the group uses the consumer protocol (KIP-848)
	TopicIDs   map[string][16]byte // the known ids of the topics in Offsets, by name

	// These fields are only set for a consumer group.
	Epoch   int32
	Members int
}

// Commit is a committed transaction that still lacks markers.
type Commit struct {
	TransactionalID string
	Decided         time.Time               // identifies the transaction
	Concerns        func(group string) bool // reports whether the transaction may have committed offsets for a group
	// Missing is set only if the transaction has already completed. It lists the partitions that got no marker because the
	// brokers no longer list them.
	Missing []string
}

// Store gives access to kcoord's groups. Its methods wait until their results are durable.
type Store interface {
	// IsActive reports whether the node may store the records that the mirror keeps for each group (see the type note).
	IsActive() bool
	// Groups returns the ids of all stored groups, including those of which only the mirror's own record is left. It yields the
	// ids in batches, to save memory.
	Groups() iter.Seq2[[]string, error]
	// Read returns a group. After a Read, the store calls Mirror.Changed when the group next changes.
	Read(group string) (Group, error)
	// Note replaces the mirror's record of a group; nil deletes it. It fails if kcoord no longer owns the group.
	Note(group string, note []byte) error
	// Committing returns the commits that still lack markers.
	Committing() ([]Commit, error)
	// Retention returns kcoord's offsets.retention.minutes.
	Retention() time.Duration
}

// Brokers reaches the brokers with kcoord's account. It is a *cluster.Client.
type Brokers interface {
	cluster.Sender
	Locate(ctx context.Context, kind entity.Kind, ids []string) ([]kmsg.FindCoordinatorResponseCoordinator, error)
}

// sources are the inputs for mirroring a batch of groups: access to the brokers, and a list of the transactions that are
// committing.
type sources struct {
	brokers    Brokers
	committing func() ([]Commit, error)
}

// ErrBypassed means that a client uses a group directly at the broker, without going through kcoord. The mirror's error for such
// a group wraps it.
var ErrBypassed = errors.New("a client bypasses kcoord")

// The values of Status.Bypass.
const (
	BypassMembers = "members" // the group has members at the broker
	BypassOffsets = "offsets" // the broker has offsets that the mirror did not write
)

// Status is the state of one group's mirror. The zero value means that the broker is up to date.
type Status struct {
	Age     time.Duration // the age of the oldest change that may be missing at the broker
	Bypass  string        // BypassMembers, BypassOffsets or empty
	Problem string        // describes the bypass or the latest error
}

// Stats describes the mirror of all groups. Age, Backlog and Stalled do not include bypassed groups, which are those that a
// client uses directly at the broker.
type Stats struct {
	Enabled  bool
	Age      time.Duration // the age of the oldest change that may be missing at the broker
	Backlog  int           // the number of groups whose changes may be missing at the broker
	Bypassed int           // the number of bypassed groups
	Writes   int64         // the number of attempts to mirror a group that changed it at the broker
	Errors   int64         // the number of attempts to mirror a group that failed
	// Stalled is how long the attempts to copy offsets to the broker have kept failing or have been slow. It does not grow while
	// groups merely wait for the mirror's rate limit.
	Stalled time.Duration
}

// Mirror copies the committed offsets of one node's groups to the brokers. Its methods are safe for concurrent use.
type Mirror struct {
	store       Store
	own, shared sources // shared is for concurrent calls of runNow that combine their reads; everything else uses own
	commitLog   CommitLog
	started     time.Time
	log         zerolog.Logger
	config      atomic.Pointer[Config]

	queue      queue
	pacer      pacer
	commands   wait.Batcher[string, []*round]
	committing wait.Batcher[struct{}, commits]
	alone      atomic.Int32 // the number of running calls of runNow
	slow       sync.Map     // by node id: whether the broker's latest batch was slow
	settings   cluster.SettingsCache

	// unswept is the time since which changes may be missing from the queue, for example because the mirror had not started or
	// was off. It becomes nil once a sweep has visited all groups.
	unswept atomic.Pointer[time.Time]
	// overflowed is when the full queue first dropped a change, or nil. It becomes nil again when the mirror begins a pass over
	// all groups to find the dropped changes.
	overflowed atomic.Pointer[time.Time]
	// sweepFailed is the time since which the sweep over all groups has kept failing, or nil. It is set only if the sweep is
	// needed to find changes that are missing from the queue.
	sweepFailed atomic.Pointer[time.Time]
	// missed is the latest time, in Unix milliseconds, at which the mirror may have missed a reset of offsets, for example
	// because it was off or its queue was full.
	missed atomic.Int64

	mustSweep      atomic.Bool // changes may be missing from the queue
	writes, errors atomic.Int64
	failedAt       atomic.Int64 // when a repeatedly failing group last failed, in Unix milliseconds; limits the warnings
}

// New returns a mirror that is turned off.
func New(store Store, brokers Brokers, commitLog CommitLog, log zerolog.Logger) *Mirror {
	m := &Mirror{store: store, commitLog: commitLog, started: time.Now(), log: log}
	m.own, m.shared = sources{brokers, store.Committing}, sources{cluster.New(brokers).Shared(), m.shareCommitting}
	m.commands.Gather, m.committing.Gather = wait.Gather, wait.Gather
	m.queue.entries, m.queue.running = map[string]*entry{}, map[string]chan struct{}{}
	m.config.Store(&Config{})
	m.unswept.Store(new(time.Now()))
	m.missed.Store(time.Now().UnixMilli())
	return m
}

// Configure changes the settings.
func (m *Mirror) Configure(c Config) { m.config.Store(&c) }

func (m *Mirror) isOn() bool { return m.config.Load().Enabled && m.store.IsActive() }

// Run mirrors groups until the context ends.
func (m *Mirror) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { m.drain(ctx, &m.queue.urgent, reset) })
	loops.Go(func() { m.drain(ctx, &m.queue.changed, update) })
	loops.Go(func() { m.drain(ctx, &m.queue.retries, retry) })
	loops.Go(func() { m.drain(ctx, &m.queue.urgentRetries, retry) })
	m.runSweeps(ctx)
	loops.Wait()
}

// Changed notes that a group's offsets have changed. An urgent change, such as a reset, overtakes the others.
// Changed does not block.
func (m *Mirror) Changed(group string, isUrgent bool) {
	if c := m.config.Load(); !c.Enabled || !m.queue.add(group, isUrgent, c.Interval) {
		if isUrgent {
			m.missed.Store(time.Now().UnixMilli())
		}
		if c.Enabled && m.overflowed.Load() == nil {
			m.overflowed.CompareAndSwap(nil, new(time.Now()))
		}
		m.mustSweep.Store(true)
	}
}

// Await copies a group's offsets to the broker now, after an operator has changed them. It fails if the broker may still have
// older offsets.
//
// If the mirror is off, Await copies nothing. If the group has no note, Await still records which offsets the broker
// has. That keeps those offsets from coming back after the group is deleted.
func (m *Mirror) Await(ctx context.Context, group string) error {
	if !m.store.IsActive() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxAwait)
	defer cancel()
	for {
		switch err := m.runCommand(ctx, group); {
		case !m.isOn():
			return nil
		case !kerr.IsRetriable(err) || wait.Sleep(ctx, poll) != nil:
			return err
		}
	}
}

var errBatchPanicked = errors.New("a round of the mirror has panicked: see kcoord's log")

// runCommand is like runNow, but concurrent calls mirror their groups together in one batch. The batch continues if one of the
// calls is canceled.
func (m *Mirror) runCommand(ctx context.Context, group string) error {
	if err := m.queue.await(ctx, group); err != nil {
		return err
	}
	rounds, ok := m.commands.Do(group, func(groups []string) []*round {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxAwait)
		defer cancel()
		return m.run(ctx, groups, command, m.own)
	})
	if !ok {
		return errBatchPanicked
	}
	return rounds[slices.IndexFunc(rounds, func(r *round) bool { return r.id == group })].err
}

// Flush makes the broker's offsets of a group equal to kcoord's, and reads them back. It works even if the mirror is off, or if
// the group's requests are held for a change of its owner. Afterwards no request of the mirror can change the group at the
// broker.
func (m *Mirror) Flush(ctx context.Context, group string) error {
	return m.runNow(ctx, group, flush, false)
}

// FlushStopped is like Flush, for a group that had no members when its give-back was planned. It shares requests with concurrent
// calls, so it needs fewer of them, but may take longer.
func (m *Mirror) FlushStopped(ctx context.Context, group string) error {
	return m.runNow(ctx, group, flush, true)
}

// Check returns the error that Flush would probably return. It writes nothing.
func (m *Mirror) Check(ctx context.Context, group string) error {
	return m.runNow(ctx, group, check, true)
}

// IsLasting reports whether an error of Flush or Check will persist for more than a few seconds.
func IsLasting(err error) bool {
	_, isLate := errors.AsType[LateWrite](err)
	_, isLarge := errors.AsType[largeMetadata](err)
	return isLate || isLarge || isDenied(err) || errors.Is(err, ErrBypassed) || errors.Is(err, errUnwrittenMarker)
}

// Resume mirrors a group again after another client has used it directly at the broker. It replaces or deletes the offsets that
// the broker has now, and fails while the group has members there. If the mirror is off, Resume only allows a later Flush to
// replace those offsets.
func (m *Mirror) Resume(ctx context.Context, group string) error {
	if !m.store.IsActive() {
		return nil
	}
	return m.runNow(ctx, group, resume, false)
}

// runNow mirrors one group at once, in a batch of its own. So the group does not wait for the transaction markers or the brokers
// of other groups. If mayShare is true and many calls run at the same time, they share their reads. That happens when many groups
// are given back to the broker.
func (m *Mirror) runNow(ctx context.Context, group string, p purpose, mayShare bool) error {
	if err := m.queue.await(ctx, group); err != nil {
		return err
	}
	isCrowded := m.alone.Add(1) > cluster.FewCallers
	defer m.alone.Add(-1)
	if isCrowded && mayShare {
		return m.run(ctx, []string{group}, p, m.shared)[0].err
	}
	return m.run(ctx, []string{group}, p, m.own)[0].err
}

// Status returns the state of a group's mirror.
func (m *Mirror) Status(group string) Status {
	if !m.isOn() {
		return Status{}
	}
	return m.queue.status(group)
}

// Stats returns the state of the mirror.
func (m *Mirror) Stats() Stats {
	var s Stats
	if m.isOn() {
		s = m.queue.stats()
		s.Enabled = true
		for _, since := range []*time.Time{m.overflowed.Load(), m.unswept.Load()} { // read overflowed first, because another goroutine may move its value to unswept in between
			if since != nil {
				s.Age = max(s.Age, time.Since(*since))
			}
		}
		if since := m.sweepFailed.Load(); since != nil {
			s.Stalled = max(s.Stalled, time.Since(*since))
		}
		s.Stalled = min(s.Stalled, s.Age)
	}
	s.Writes, s.Errors = m.writes.Load(), m.errors.Load()
	return s
}
