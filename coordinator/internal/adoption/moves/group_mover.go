package moves

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/owners"
	"github.com/kcoord/kcoord/coordinator/internal/extras/watcher"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/metadataversion"
)

// These are the phases of a group's move. Their names are stored in the log.
const (
	copying   ownership.Phase = "copy"
	releasing ownership.Phase = "release"
	undoing   ownership.Phase = "undo"

	draining ownership.Phase = "drain"
	flushing ownership.Phase = "flush"
	deleting ownership.Phase = "delete"
)

// steps describes the phases for operators.
var steps = map[ownership.Phase]string{
	copying:   "copying members and offsets",
	releasing: "removing the members at the broker",
	undoing:   "leaving the group at the broker for now",
	draining:  "waiting until no member holds a partition",
	flushing:  "updating the broker's copy",
	deleting:  "deleting the group in kcoord",
}

// GroupOptions are the parts of the node that Groups uses.
type GroupOptions struct {
	Owners *owners.Owners
	Mirror *mirror.Mirror
	// Watcher may be nil. A move waits briefly for the watcher to catch up with the broker's log. The watcher can then tell which
	// records there come from clients, and which from kcoord.
	Watcher *watcher.Watcher
	// Ask sends a request to the shard of its group, even if the broker owns the group. It waits for the response.
	Ask      func(group.Request) (group.Response, error)
	TopicIDs membercheck.TopicIDs
	// Writes returns the versions of the record formats that kcoord writes.
	Writes func() metadataversion.RecordVersions
	// CheckConsumerGroups must succeed before a consumer group is stored.
	CheckConsumerGroups func() error
	// CheckOffsetsReplicas fails if the brokers could direct a group's clients to a coordinator that bypasses kcoord. While the
	// check fails, kcoord takes over no group. CheckOffsetsReplicas may be nil.
	CheckOffsetsReplicas func() error
	// Context ends when the node closes.
	Context context.Context
	Log     zerolog.Logger
	Space   *diskspace.Disk // may be nil
}

// Groups moves groups. It is safe for concurrent use.
type Groups struct {
	GroupOptions

	atWork atomic.Int32 // the number of groups that commands are checking or moving
	// probes limits the concurrent checks that need a request of their own to the broker. The limit keeps connections free for
	// the groups whose clients are waiting.
	probes *semaphore.Weighted

	mu     sync.Mutex
	takes  map[string]*taking       // by group: the call of Take that is moving the group to kcoord
	soon   map[string]bool          // the groups that GiveBackSoon works on
	actors map[string]history.Actor // the operators that wait for moves, by group
}

// NewGroups returns the mover of groups.
func NewGroups(o GroupOptions) *Groups {
	return &Groups{
		GroupOptions: o, probes: semaphore.NewWeighted(cluster.FewCallers / 2),
		takes: map[string]*taking{}, soon: map[string]bool{}, actors: map[string]history.Actor{},
	}
}

// actor returns the operator who started a group's move. The operator is unknown after a restart or a failover.
func (m *Groups) actor(id string) history.Actor {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.actors[id]
}

// setActor records the operator who started a group's move, until unset is called. If two operators move the same group, the
// first one stays recorded.
func (m *Groups) setActor(id string, by history.Actor) (unset func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, isSet := m.actors[id]; isSet {
		return func() {}
	}
	m.actors[id] = by
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.actors, id)
	}
}

// Step implements ownership.Mover.
func (m *Groups) Step(ctx context.Context, id string, move ownership.Move) (ownership.Move, error) {
	switch move.Phase {
	case copying:
		return m.copy(ctx, id, move), nil
	case releasing:
		return m.release(ctx, id, move)
	case draining:
		return m.drain(ctx, id, move)
	case flushing:
		return m.flush(ctx, id, move)
	case undoing, deleting:
		discard := group.Discard{Group: id, By: m.actor(id), Detail: move.Cause}
		if move.Phase == undoing {
			discard.Detail = "the take was undone"
		}
		_, err := m.Ask(discard)
		return ownership.Move{Phase: ownership.Done, Serves: ownership.Broker, Problem: move.Problem, Data: move.Data}, err
	}
	return move, fmt.Errorf("this release does not know the phase %q: upgrade kcoord", move.Phase)
}

// awaitWatcher calls a method of the watcher, and waits for a limited time. If the watcher is late, the move continues anyway,
// and the history then relies on timestamps.
func awaitWatcher(ctx context.Context, method func(context.Context, string) error, id string, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_ = method(ctx, id)
}

func groupName(id string) entity.Name { return entity.Name{Kind: entity.Group, ID: id} }

func askGroup[T any](m *Groups, req group.Request) (T, error) {
	resp, err := m.Ask(req)
	typed, _ := resp.(T)
	return typed, err
}

// wasEarly is the value of Move.Data if a group's move to kcoord was undone because of a temporary obstacle (see notYet). The
// command that started the move then tries again.
const wasEarly = "early"

var errRepeat = errors.New("the move was undone, and may succeed later")

// move runs a change of owner, and reports its result. If it returns an error, it reports no result. The error may be errRepeat
// if mayRepeat is true.
func (m *Groups) move(ctx context.Context, rep Report, first ownership.Move, mayRepeat bool, r *reporter) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	defer m.setActor(rep.Name, history.ActorOf(ctx))()
	var held time.Duration
	var heldSince time.Time
	var latest string
	last, err := m.Owners.Move(ctx, groupName(rep.Name), first, func(move ownership.Move, err error) {
		if !heldSince.IsZero() {
			held, heldSince = held+time.Since(heldSince), time.Time{}
		}
		if move.Serves == ownership.Nobody {
			heldSince = time.Now()
		}
		step := steps[move.Phase]
		if err != nil {
			step += ": " + err.Error()
		}
		if step != latest && move.Phase != ownership.Done {
			latest = step
			r.send(rep, Running, step)
		}
	})
	switch result := rep; {
	case errors.Is(err, ownership.ErrMoving), errors.Is(err, ownership.ErrWrongOwner):
		r.refuse(result, err)
	case err != nil:
		return err
	case mayRepeat && string(last.Data) == wasEarly:
		return errRepeat
	case last.Serves != first.To:
		result.Held = held
		r.send(result, Refused, last.Problem)
	default:
		result.Held = held
		r.send(result, Moved, "")
	}
	return nil
}
