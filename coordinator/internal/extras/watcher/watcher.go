package watcher

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	kgroup "github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/extras/historystore"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/wait"
)

// Brokers sends requests to the brokers. It is a *cluster.Client.
type Brokers interface {
	cluster.Brokers
	topiclog.Brokers
	Locate(ctx context.Context, kind entity.Kind, ids []string) ([]kmsg.FindCoordinatorResponseCoordinator, error)
}

// Options are the parts of the node that a Watcher uses.
type Options struct {
	Brokers Brokers
	History *historystore.Keeper
	Shards  int
	// Owner reports whether a group exists in kcoord, and whether that group is moving between kcoord and the broker.
	Owner func(id string) (isOwn, isMoving bool, err error)
	// Check returns an error while kcoord is the owner of all groups. The watcher does not run during that time.
	Check   func() error
	Catalog func() *kgroup.Catalog
	Space   *diskspace.Disk // may be nil
	Log     zerolog.Logger
}

// Watcher follows the broker's groups. Its methods are safe for concurrent use. A nil Watcher is turned off.
type Watcher struct {
	o       Options
	authors authors
	wake    chan struct{}
	stop    context.CancelFunc
	done    chan struct{}

	hiddenTopics sync.Map // topicFact by name

	// Only the watcher's own goroutine changes the session, so that goroutine reads it without the lock. The exception is the
	// health of a partition, which the sweeper changes too.
	mu       sync.RWMutex
	session  *session // nil while the stored state is being loaded
	problem  error    // why there is no session
	failures int      // the number of sessions in a row that have failed soon after their start
	ticket   uint64   // the ticket of the latest waiter; see waiter
	waiters  map[*waiter]struct{}
}

// waiter is a caller that waits until the watcher has read every change that the broker acknowledged before the call.
//
// Tickets tell, without a clock, whether a read began after a wait. Each waiter takes the next ticket number, and each read notes
// the latest number before it begins. A read can end the wait only if its number is at least the waiter's.
type waiter struct {
	groups   []string // the groups to wait for; a poll removes each group that it has fetched, or that the brokers refuse to show
	isForAll bool
	// needsNoPoll means that the caller waits only for a read of __consumer_offsets. If the watcher cannot read that topic, the
	// wait ends without a poll.
	needsNoPoll bool
	// then is a function that runs at the end of the wait, on the session's goroutine and under the lock. It may be nil. The
	// caller is released only after the function's changes are durable.
	then   func(*session)
	ticket uint64
	err    error // set if the brokers refuse to show a group in a poll
	done   chan struct{}
}

func (w *waiter) needsRead() bool { return w.isForAll || len(w.groups) > 0 }

// Start starts a watcher.
func Start(o Options) *Watcher {
	ctx, stop := context.WithCancel(context.Background())
	w := &Watcher{o: o, wake: make(chan struct{}, 1), stop: stop, done: make(chan struct{}), waiters: map[*waiter]struct{}{}, problem: errStarting}
	go w.run(ctx)
	return w
}

var errStarting = errors.New("kcoord has not read the broker's groups yet")

// Close stops the watcher. It spends a short time storing the state, so that the next start has little to read again. Call it
// before the shards close.
func (w *Watcher) Close() {
	if w != nil {
		w.stop()
		<-w.done
	}
}

func (w *Watcher) run(ctx context.Context) {
	defer close(w.done)
	for backoff := (wait.Backoff{Pause: time.Second, Max: time.Minute}); ; {
		began, err := time.Now(), w.o.Check()
		if err == nil {
			err = panics.Try(func() error { return w.runSession(ctx) })
			if ctx.Err() == nil {
				w.o.Log.Warn().Err(err).Msg("watching the broker's groups has failed; kcoord continues from the stored position")
			}
		} else {
			backoff.Pause = time.Second
		}
		w.locked(func() {
			w.endSession(err)
			w.failures++
			if time.Since(began) > backoff.Max {
				backoff.Pause, w.failures = time.Second, 0
			}
		})
		if backoff.Sleep(ctx) != nil {
			return
		}
	}
}

func (w *Watcher) shardOf(id string) int { return int(entity.Partition(id, w.o.Shards)) }

// Announce tells the watcher about a request that changes a group at the broker, so that the history can name its author. It does
// not wait.
func (w *Watcher) Announce(group string, p *history.Passage) {
	if w != nil && p != nil {
		w.guard(func() { w.authors.announce(group, p) })
	}
}

// Sync waits until the group's history includes every change that the broker acknowledged before this call. If the context ends
// first, the error says what the watcher is doing.
func (w *Watcher) Sync(ctx context.Context, group string) error {
	return w.afterSync(ctx, []string{group}, nil)
}

// SyncAll is like Sync, for all groups. If the watcher polls and there are many groups, SyncAll does not wait for a poll.
func (w *Watcher) SyncAll(ctx context.Context) error { return w.await(ctx, &waiter{isForAll: true}) }

// Save makes the watcher's copy of a group durable, and returns the group's offsets. Without Save, ordinary commits are stored
// only periodically, so a crash of kcoord can lose the latest ones. If the group has been deleted by then, no poll can recover
// them.
func (w *Watcher) Save(ctx context.Context, group string) ([]history.Change, error) {
	var offsets []history.Change
	err := w.afterSync(ctx, []string{group}, func(s *session) {
		if g := s.find(group); g != nil && g.isListed() {
			offsets = g.appendPositions(nil)
			s.sample(g)
			s.out.save(g)
		}
	})
	if err != nil {
		return nil, err
	}
	return offsets, nil
}

// SyncGivenBack is like Sync, for a group that kcoord has just given back to the broker. kcoord has made its last write to the
// group there, so all later records come from clients.
func (w *Watcher) SyncGivenBack(ctx context.Context, group string) error {
	return w.afterSync(ctx, []string{group}, func(s *session) {
		if g := s.find(group); g != nil {
			g.wasOwn, g.isCopy, g.quietUntil, g.latest, g.givenBackAt = false, false, 0, now(), now()
			g.sampled = g.latest
			s.out.save(g)
		}
	})
}

// Taken is like Sync, for a group that kcoord has finished taking over from the broker. The watcher forgets the group, even if
// the broker writes no further record.
func (w *Watcher) Taken(ctx context.Context, group string) error {
	return w.afterSync(ctx, []string{group}, func(s *session) {
		if g := s.find(group); g != nil {
			g.leaveToKcoord()
			s.out.save(g)
		}
	})
}

func (w *Watcher) await(ctx context.Context, wanted *waiter) error {
	if w == nil {
		return nil
	}
	w.locked(func() {
		if wanted.needsRead() {
			w.ticket++
		}
		wanted.ticket, wanted.done, w.waiters[wanted] = w.ticket, make(chan struct{}), struct{}{}
	})
	defer w.locked(func() { delete(w.waiters, wanted) })
	wait.Signal(w.wake)
	select {
	case <-wanted.done:
		return wanted.err
	case <-w.done:
	case <-ctx.Done():
	}
	if err := panics.Try(func() error { return w.Status().Problem }); err != nil { // catch panics, because the code that moves groups between kcoord and the broker calls this, and does not recover from them
		return err
	}
	return errors.New("kcoord has not read the broker's latest commits yet")
}

// waiting returns the waiters, and the number (ticket) of the waiter that was added last.
func (w *Watcher) waiting() (all []*waiter, ticket uint64) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return slices.AppendSeq(make([]*waiter, 0, len(w.waiters)), maps.Keys(w.waiters)), w.ticket
}

// release ends the waits for which isDone reports true. It first makes the changes of the session durable.
func (s *session) release(ctx context.Context, isDone func(*waiter) bool) error {
	waiters, _ := s.waiting()
	var done []*waiter
	for _, one := range waiters {
		if !isDone(one) {
			continue
		}
		done = append(done, one)
		if one.then != nil && one.err == nil {
			s.locked(func() { one.then(s) })
		}
	}
	if err := cmp.Or(s.fatal, s.flush(ctx)); err != nil {
		return err
	}
	s.locked(func() {
		for _, one := range done {
			delete(s.waiters, one)
			close(one.done)
		}
	})
	return nil
}
