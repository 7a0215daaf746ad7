package quorum

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3"
)

// instant is a time on the monotonic clock, counted from Open. The value 0 means never.
type instant = time.Duration

const forever instant = math.MaxInt64

// Replica is one node of a quorum. Its methods are safe for concurrent use.
type Replica struct {
	o       Options
	id      uint64
	opened  time.Time
	ctx     context.Context // ends with Close or a fatal error
	cancel  context.CancelFunc
	running sync.WaitGroup
	view    atomic.Pointer[view]

	// mu guards all fields below. It is never held while waiting for the disk or the network.
	mu      sync.Mutex
	raft    *raft.RawNode
	log     entryLog
	members membership
	self    Member
	reach   map[int32]Reach // by node id
	// bootstrap initially has the addresses of Options.Bootstrap. The slice may be replaced, but is never modified in place.
	bootstrap []string
	// state, leaderID and term repeat raft's state as of the last call of advance.
	state          raft.StateType
	leaderID, term uint64

	leading   *leadership // nil unless raft's state is leader
	isServing bool        // from the call of Options.Lead until its stop function has returned
	isRetired bool
	leadWake  signal

	founding  founding
	following following
	election  election
	recovery  recovery
	appends   appendQueue
	applies   applyQueue
	snapshots snapshots

	peers    map[uint64]*peer
	encoded  []byte             // reused by send
	warned   map[string]instant // when each recent warning was logged
	advanced chan struct{}      // closed by the next advance; nil without waiters
}

// Open starts a replica. Options.Lead may be called before Open returns.
func Open(o Options) (*Replica, error) {
	o.setDefaults()
	if err := o.check(); err != nil {
		return nil, err
	}
	r := &Replica{
		o: o, id: raftID(o.Self, o.Static), self: o.Self, bootstrap: o.Bootstrap, opened: time.Now().Add(-1),
		peers: map[uint64]*peer{}, warned: map[string]instant{}, leadWake: make(signal, 1),
		appends: appendQueue{wake: make(signal, 1)}, applies: applyQueue{wake: make(signal, 1)},
		snapshots: snapshots{sending: make(chan struct{}, 1)}, founding: founding{hasLog: map[int32]bool{}},
	}
	if err := r.load(); err != nil {
		return nil, fmt.Errorf("quorum: %w", err)
	}
	var err error
	r.raft, err = raft.NewRawNode(&raft.Config{
		ID: r.id, Storage: &r.log, Applied: r.log.applied, Logger: raftLogger{o.Logger},
		HeartbeatTick: 1, ElectionTick: 2, // only leaders tick; election.go has the timeouts
		AsyncStorageWrites: true, PreVote: true, DisableProposalForwarding: true,
		MaxSizePerMsg: 1 << 20, MaxCommittedSizePerReady: 64 << 20, MaxInflightMsgs: 1024, MaxInflightBytes: 4 << 20,
	})
	if err != nil {
		return nil, fmt.Errorf("quorum: %w", err)
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.view.Store(&view{leader: Member{Node: -1}, changed: make(chan struct{})})
	r.delayFirstElection()
	r.publish()
	for _, loop := range []func(){r.appendLoop, r.applyLoop, r.leadLoop, r.timerLoop, r.registerLoop, r.searchLoop, r.healthLoop} {
		r.running.Go(loop)
	}
	return r, nil
}

// Close hands over the leadership, ends the term and closes all connections.
func (r *Replica) Close() error {
	if err := r.Retire(r.ctx); err != nil && r.ctx.Err() == nil {
		r.o.Logger.Info().Err(err).Msg("shutting down without a handover")
	}
	r.stop()
	r.running.Wait()
	return nil
}

// stop ends all work. It reports whether the replica was still running.
func (r *Replica) stop() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	wasRunning := r.ctx.Err() == nil
	r.cancel()
	r.endLeadership()
	r.state, r.leaderID = raft.StateFollower, raft.None
	r.publish()
	return wasRunning
}

// fail stops the replica because of an error. The caller must not hold r.mu.
func (r *Replica) fail(err error) {
	if r.stop() {
		r.o.Fatal(fmt.Errorf("quorum: %w", err))
	}
}

// SetInfo changes this node's Member.Info. The other nodes learn it in the background.
func (r *Replica) SetInfo(info []byte) {
	r.mu.Lock()
	defer r.unlock()
	r.self.Info = slices.Clone(info)
	r.publish()
}

func (r *Replica) now() instant { return time.Since(r.opened) }

// isRecent reports whether an instant is set and no older than the given duration.
func (r *Replica) isRecent(at instant, within time.Duration) bool {
	return at != 0 && r.now()-at <= within
}

// unlock processes raft's output (see advance) and unlocks r.mu.
func (r *Replica) unlock() {
	r.advance()
	r.mu.Unlock()
}

// await waits until a condition is true. It unlocks r.mu meanwhile.
func (r *Replica) await(ctx context.Context, condition func() bool) error {
	for !condition() {
		switch {
		case r.ctx.Err() != nil:
			return ErrShuttingDown
		case ctx.Err() != nil:
			return fmt.Errorf("%w: the request timed out", ErrTimedOut)
		case r.advanced == nil:
			r.advanced = make(chan struct{})
		}
		advanced := r.advanced
		r.mu.Unlock()
		select {
		case <-advanced:
		case <-ctx.Done():
		case <-r.ctx.Done():
		}
		r.mu.Lock()
	}
	return nil
}

// warn logs a problem, and repeats it at most once a minute.
func (r *Replica) warn(message string, err error) {
	key := message + err.Error()
	if r.isRecent(r.warned[key], time.Minute) || r.ctx.Err() != nil {
		return
	}
	if len(r.warned) >= 100 {
		clear(r.warned)
	}
	r.warned[key] = r.now()
	r.o.Logger.Warn().Err(err).Msg(message)
}

// signal is a channel that wakes one goroutine. Create it with a capacity of one.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait blocks until it receives from c or the context ends. It returns false if the context has ended.
func wait[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// raftLogger logs raft's messages at the debug level, because they name raft ids, which operators do not know.
type raftLogger struct{ log zerolog.Logger }

func (raftLogger) Debug(...any)                       {}
func (raftLogger) Debugf(string, ...any)              {}
func (l raftLogger) Info(v ...any)                    { l.Infof("%s", fmt.Sprint(v...)) }
func (l raftLogger) Infof(format string, v ...any)    { l.log.Debug().Msgf("raft: "+format, v...) }
func (l raftLogger) Warning(v ...any)                 { l.Info(v...) }
func (l raftLogger) Warningf(format string, v ...any) { l.Infof(format, v...) }
func (l raftLogger) Error(v ...any)                   { l.Info(v...) }
func (l raftLogger) Errorf(format string, v ...any)   { l.Infof(format, v...) }
func (l raftLogger) Fatal(v ...any)                   { l.Panic(v...) }
func (l raftLogger) Fatalf(format string, v ...any)   { l.Panicf(format, v...) }
func (raftLogger) Panic(v ...any)                     { panic("raft: " + fmt.Sprint(v...)) }
func (l raftLogger) Panicf(format string, v ...any)   { l.Panic(fmt.Sprintf(format, v...)) }
