package restored

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/commitlog"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/owners"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// Options are the parts of the node that a Comparer uses. The functions in it block until they have a result.
type Options struct {
	Commits *commitlog.Log
	Owners  *owners.Owners
	Mirror  *mirror.Mirror
	// Group and Txn send a request to the shard of the group or transactional id that the request names. They do so even if the
	// broker owns that group or id.
	Group func(group.Request) (group.Response, error)
	Txn   func(txn.Request) (txn.Response, error)
	// AwaitTopics fails if a request names a recreated topic while groups still have offsets of the old topic.
	AwaitTopics func(group.Request) error
	Log         zerolog.Logger
}

// Comparer compares groups and transactional ids from a restored log with the broker's state. This is the phase
// ownership.Restored. It is safe for concurrent use.
type Comparer struct {
	Options

	// hasNames and lackedAt cache the results of mayHaveNames. They are indexed by entity.Kind.
	hasNames [2]atomic.Bool
	lackedAt [2]atomic.Pointer[time.Time]

	warnedAt sync.Map // maps each warning message to the time.Time at which it was last logged
}

// Around wraps the Mover of the groups or of the transactional ids. The returned Mover handles this package's phases itself, and
// passes all other phases to the wrapped one.
func (c *Comparer) Around(kind entity.Kind, moves ownership.Mover) ownership.Mover {
	return mover{c, kind, moves}
}

type mover struct {
	*Comparer
	kind  entity.Kind
	moves ownership.Mover
}

// past is the state of a group or transactional id before the restore, as Mark has recorded it.
type past struct {
	wasMoving   bool
	servedUntil time.Time
	isLatest    bool // see coordinator.Options.RestoredIsLatest
}

// Step implements ownership.Mover.
func (m mover) Step(ctx context.Context, id string, move ownership.Move) (ownership.Move, error) {
	name, compare := entity.Name{Kind: m.kind, ID: id}, m.compareGroup
	switch {
	case move.Phase == quarantined:
		return ownership.Move{Phase: ownership.Restored, Data: move.Data}, m.awaitReadable(ctx, name, move.IsResumed)
	case move.Phase != ownership.Restored:
		return m.moves.Step(ctx, id, move)
	case m.kind == entity.Txn:
		compare = m.compareTxn
	}
	owner, err := compare(ctx, name, past{string(move.Data) == wasMoving, servedUntil(move.Data), bytes.HasPrefix(move.Data, []byte(latestPrefix))})
	switch {
	case err == nil || ctx.Err() != nil:
	case errors.Is(err, errUnreadable):
		return ownership.Move{Phase: quarantined, Data: move.Data}, nil
	case isDenied(err):
		m.warn(name, err, "a restored group waits, because kcoord's account may no longer read it at the broker: grant the right that kcoord check names; "+
			"to serve the restored offsets instead, which can skip records, set offsets.mirror.enable=false")
	default:
		m.warn(name, err, "a restored "+m.kind.String()+" waits until it can be compared with the broker")
	}
	return ownership.Move{Phase: ownership.Done, Serves: owner}, err
}

func isDenied(err error) bool {
	return errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) ||
		errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
}

// warnEvery is the shortest time between two warnings with the same message. So one warning may stand for many groups or
// transactional ids.
const warnEvery = time.Minute

func (c *Comparer) warn(name entity.Name, err error, message string) {
	if at, ok := c.warnedAt.Load(message); !ok || time.Since(at.(time.Time)) > warnEvery {
		c.warnedAt.Store(message, time.Now())
		c.Log.Warn().Err(err).Str("id", name.ID).Msg(message)
	}
}

// audit begins a log line about a group or transactional id that kcoord does not serve exactly as it was restored.
func (c *Comparer) audit(level zerolog.Level, name entity.Name) *zerolog.Event {
	return c.Log.WithLevel(level).Str("audit", "restore").Stringer("kind", name.Kind).Str("id", name.ID)
}

// uncompared warns that kcoord could not ask the broker about a group or transactional id, and so serves it as it was restored.
// It returns kcoord as the owner.
func (c *Comparer) uncompared(name entity.Name, why error) ownership.Owner {
	c.warn(name, why, "kcoord cannot ask the broker about this restored "+name.Kind.String()+" and maybe others, and serves them as they were restored: run kcoord check")
	return ownership.Kcoord
}

var errUnreadable = errors.New("it has records that cannot be read")

// mayHaveNames returns false if the brokers have never had an entity of the given kind (group or transactional id). Asking the
// brokers about such an entity would make them create their internal topic, which may never succeed. A false result is cached
// only briefly, because a broker may be starting.
func (c *Comparer) mayHaveNames(ctx context.Context, kind entity.Kind) (bool, error) {
	if c.hasNames[kind].Load() {
		return true, nil
	}
	if at := c.lackedAt[kind].Load(); at != nil && time.Since(*at) < time.Second {
		return false, nil
	}
	_, live, err := c.Owners.Cluster.Topic(ctx, entity.Topic(kind))
	if live == nil {
		return false, err
	}
	may := !errors.Is(err, kerr.UnknownTopicOrPartition)
	if !may { // other implementations of Kafka's protocol lack the internal topic even if they have groups or transactional ids, so list the ids
		all, err := c.Owners.Cluster.Each(ctx, cluster.ListRequest(kind))
		if err != nil && !errors.Is(err, cluster.ErrUnsupported) {
			return false, err
		}
		may = len(cluster.ListedIDs(all...)) > 0
	}
	c.hasNames[kind].Store(may)
	if !may {
		c.lackedAt[kind].Store(new(time.Now()))
	}
	return may, nil
}

// requestTimeout limits each request to a broker. After a timeout, the whole phase fails and is retried.
const requestTimeout = 10 * time.Second

// coordinatorOf returns the broker that coordinates a group or transactional id. It returns nil if __consumer_offsets or
// __transaction_state does not exist, because the brokers then cannot have that group or id. If mustAsk is true, it asks for the
// coordinator even in that case.
func (c *Comparer) coordinatorOf(ctx context.Context, name entity.Name, mustAsk bool) (kmsg.Requestor, error) {
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if !mustAsk {
		if may, err := c.mayHaveNames(limited, name.Kind); !may {
			return nil, err
		}
	}
	found, err := c.Owners.Cluster.Locate(limited, name.Kind, []string{name.ID})
	if err == nil {
		err = kerr.ErrorForCode(found[0].ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	return cluster.Broker(c.Owners.Cluster, found[0].NodeID).WithTimeout(requestTimeout), nil
}

// as converts a shard's response to the type T. A shard answers with another type if it cannot read the group or transactional
// id.
func as[T any](resp any, err error) (T, error) {
	typed, ok := resp.(T)
	if err == nil && !ok {
		err = errUnreadable
	}
	return typed, err
}

var errNoAnswer = errors.New("the broker's response lacks the name")
