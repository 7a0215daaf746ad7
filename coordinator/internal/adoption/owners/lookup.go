package owners

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// lookupTimeout limits a lookup with its retries, because other requests of the client's connection wait behind it.
	// It is long enough for a busy broker to load its internal topic.
	lookupTimeout = maxHold - 500*time.Millisecond
	// unreachableTimeout is the shorter limit for a broker that refuses or closes connections.
	unreachableTimeout = 2 * time.Second
	// failFast is how long lookups return the latest failure without asking the brokers again. Otherwise a request with many
	// groups or transactional ids would wait lookupTimeout for each of them.
	failFast = 500 * time.Millisecond
	// maxBatchBytes limits the total size of the ids in one request to a broker. maxQueueBytes limits that of the ids that are
	// queued for a broker.
	maxBatchBytes = 64 << 10
	maxQueueBytes = 4 << 20
	// warnEvery is the time between two equal warnings.
	warnEvery = 10 * time.Minute
)

var errBusy = errors.New("too many new names wait for the broker")

// lookup asks the brokers whether they have a group or transactional id. One lookup serves one of these two kinds. An id first
// waits in a shared queue for the request that finds its coordinator, and then in the queue of that coordinator. Each queue has
// one request in flight, so the brokers' load is bounded, and a broker that hangs delays only its own ids.
type lookup struct {
	ctx     context.Context
	kind    entity.Kind
	cluster *cluster.Client
	log     zerolog.Logger

	// Only one goroutine uses these two fields: the worker that looks up the coordinators for the queued ids.
	absentUntil time.Time // see confirmAbsence
	hasTopic    bool      // skip the check for the internal topic: the topic was seen, the brokers work without it, or kcoord lacks the right to describe it

	mu       sync.Mutex
	queues   map[int32]*queue
	gaveUpAt time.Time
	warnedAt map[string]time.Time
}

type queue struct {
	waiting   []query
	bytes     int
	isRunning bool
	timeout   error // set if a request has timed out; see failFast
	timeoutAt time.Time
}

type query struct {
	id   string
	done chan<- cluster.Finding
}

func (q query) size() int { return 128 + len(q.id) }

func newLookup(ctx context.Context, kind entity.Kind, c *cluster.Client, log zerolog.Logger) *lookup {
	return &lookup{
		ctx: ctx, kind: kind, cluster: c, log: log,
		queues: map[int32]*queue{}, warnedAt: map[string]time.Time{},
	}
}

// has reports whether the brokers have a group or transactional id. The answer is never older than the call. If kcoord's account
// lacks the right to ask, the error is ownership.ErrHidden.
func (l *lookup) has(ctx context.Context, deadline time.Time, id string) (bool, error) {
	done, began := make(chan cluster.Finding, 1), time.Now()
	timeout := time.NewTimer(min(lookupTimeout, deadline.Sub(began))) // much cheaper than a context for each new name
	defer timeout.Stop()
	backoff := wait.Backoff{Pause: 10 * time.Millisecond, Max: 200 * time.Millisecond}
	for {
		l.enqueue(cluster.AnyBroker, query{strings.Clone(id), done})
		var f cluster.Finding
		select {
		case f = <-done:
		case <-timeout.C:
			return false, l.giveUp(id, context.DeadlineExceeded)
		case <-ctx.Done():
			return false, l.giveUp(id, ctx.Err())
		}
		switch {
		case f.Err == nil:
			return f.Has, nil
		case f.IsDenied():
			l.warn(id, nil, "kcoord's account lacks the right Describe on this "+l.kind.String()+
				", so kcoord must ask for it on the connections of its clients: grant the right, or remove the ACL that denies it")
			return false, ownership.ErrHidden
		case errors.Is(f.Err, cluster.ErrUnsupported):
			l.warn(id, nil, "the broker is too old to say whether it has this "+l.kind.String()+", so kcoord treats it as new")
			return false, nil
		case errors.Is(f.Err, kerr.InvalidGroupID), errors.Is(f.Err, kerr.InvalidRequest):
			return false, nil
		case l.hasJustGivenUp():
			return false, f.Err
		case !isSlow(f.Err) && time.Since(began) >= unreachableTimeout:
			return false, l.giveUp(id, f.Err)
		}
		select {
		case <-time.After(backoff.Next()):
		case <-timeout.C:
			return false, l.giveUp(id, f.Err)
		case <-ctx.Done():
			return false, l.giveUp(id, f.Err)
		case <-l.ctx.Done():
			return false, f.Err
		}
	}
}

// isSlow reports whether an error comes from a broker that runs, but is loading or busy.
func isSlow(err error) bool { return kerr.IsRetriable(err) || errors.Is(err, context.DeadlineExceeded) }

func (l *lookup) giveUp(id string, err error) error {
	l.mu.Lock()
	l.gaveUpAt = time.Now()
	l.mu.Unlock()
	l.warn(id, err, "the broker does not say whether it has this "+l.kind.String()+", so its clients must retry: check the brokers")
	return err
}

func (l *lookup) hasJustGivenUp() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.gaveUpAt) < failFast
}

func (l *lookup) warn(id string, err error, message string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.warnedAt[message]; !ok || time.Since(at) > warnEvery {
		l.warnedAt[message] = time.Now()
		l.log.Warn().Err(err).Str("id", id).Msg(message)
	}
}

// enqueue adds queries to a queue at once, so that they share a request.
func (l *lookup) enqueue(node int32, queries ...query) {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := l.queues[node]
	if q == nil {
		q = new(queue)
		l.queues[node] = q
	}
	for _, one := range queries {
		switch {
		case q.timeout != nil && time.Since(q.timeoutAt) < failFast:
			one.done <- cluster.Finding{Err: q.timeout}
		case q.bytes > maxQueueBytes:
			one.done <- cluster.Finding{Err: errBusy}
		default:
			q.waiting, q.bytes = append(q.waiting, one), q.bytes+one.size()
		}
	}
	if !q.isRunning && len(q.waiting) > 0 {
		q.isRunning = true
		go l.work(node, q)
	}
}

// work serves a queue until it is empty.
func (l *lookup) work(node int32, q *queue) {
	for batch := l.take(q); len(batch) > 0; batch = l.take(q) {
		ids := make([]string, len(batch))
		for i, one := range batch {
			ids[i] = one.id
		}
		slices.Sort(ids)
		ids = slices.Compact(ids)
		ctx, cancel := context.WithTimeout(l.ctx, lookupTimeout*3/4)
		var err error
		if node == cluster.AnyBroker {
			err = l.locate(ctx, ids, batch)
		} else {
			err = l.describe(ctx, node, ids, batch)
		}
		if err != nil && ctx.Err() != nil {
			l.mu.Lock()
			q.timeout, q.timeoutAt = err, time.Now()
			l.mu.Unlock()
		}
		cancel()
		if err != nil {
			for _, one := range batch {
				one.done <- cluster.Finding{Err: err}
			}
		}
	}
}

func (l *lookup) take(q *queue) (batch []query) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for left := q.bytes - maxBatchBytes; n < len(q.waiting) && q.bytes > left; n++ {
		q.bytes -= q.waiting[n].size()
	}
	batch, q.waiting = q.waiting[:n], q.waiting[n:]
	if n == 0 {
		q.waiting, q.isRunning = nil, false
	}
	return batch
}

// locate passes each query to the queue of its coordinator. It sends no FindCoordinator while the brokers' internal topic is
// missing. That request would make the brokers try to create the topic, which takes time and may never succeed.
func (l *lookup) locate(ctx context.Context, ids []string, batch []query) error {
	if !l.hasTopic {
		_, live, err := l.cluster.Topic(ctx, entity.Topic(l.kind))
		switch {
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			isAbsent, err := l.confirmAbsence(ctx, live)
			if err != nil {
				return err
			}
			if !isAbsent {
				break
			}
			listed := list(ctx, l.cluster, l.kind, live)
			l.hasTopic = len(listed) > 0 // these brokers work without the topic, so do not fetch their long lists again
			for _, one := range batch {
				one.done <- cluster.Finding{Has: listed[one.id]}
			}
			return nil
		case live == nil:
			return err
		default:
			l.hasTopic = true
		}
	}
	found, err := l.cluster.Locate(ctx, l.kind, ids)
	if err != nil {
		return err
	}
	byNode := map[int32][]query{}
	for _, one := range batch {
		i, _ := slices.BinarySearch(ids, one.id)
		switch err := kerr.ErrorForCode(found[i].ErrorCode); {
		case err == nil && found[i].NodeID >= 0:
			byNode[found[i].NodeID] = append(byNode[found[i].NodeID], one)
		case err == nil, errors.Is(err, kerr.CoordinatorNotAvailable):
			one.done <- cluster.Finding{Err: kerr.CoordinatorNotAvailable}
		default:
			one.done <- cluster.Finding{Err: err}
		}
	}
	for node, queries := range byNode {
		l.enqueue(node, queries...)
	}
	return nil
}

func (l *lookup) describe(ctx context.Context, node int32, ids []string, batch []query) error {
	found, err := cluster.LookUp(ctx, cluster.Broker(l.cluster, node), l.kind, ids)
	if err != nil {
		return err
	}
	for _, one := range batch {
		one.done <- found[one.id]
	}
	return nil
}
