package workarounds

import (
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A producer of librdkafka can hang after AddOffsetsToTxn. It looks for its group's coordinator again whenever one of its
// connections ends, so kcoord wakes it by closing a connection.
//
// A producer that seems silent may merely be slow, or may have sent its TxnOffsetCommit to another node. Reconnecting does not
// harm its transaction, but librdkafka logs it. So kcoord wakes a silent producer at most once after each change of the cluster.
//
// That wake-up can fail. The producer needs a second connection to look for the coordinator. That connection may be missing, or
// may end because its broker has a new address. librdkafka then does not look again: it reconnects to its transaction's
// coordinator, and sends nothing there. So kcoord repeats the wake-up by closing this unused connection. The connection may
// belong to another client with the same client id. Therefore kcoord repeats wake-ups only at a gateway's own port, which carries
// no records.

const (
	// WakeDelay is how long a connection must be silent before kcoord closes it to wake a hanging producer. It must exceed one
	// second, because librdkafka does not look for the coordinator sooner.
	WakeDelay = 2 * time.Second
	// repeatPeriod is how long kcoord may repeat a wake-up, in which it closes a connection of a hanging producer. During this
	// period, kcoord assumes that a new connection with the same client id may belong to that producer. The period allows three
	// repetitions. It starts again when kcoord wakes another client with that client id.
	repeatPeriod = 3 * WakeDelay
	// wakePeriod is how long after a change of the cluster kcoord may close connections to wake hanging producers. It equals the
	// default time for which librdkafka caches an unused coordinator.
	wakePeriod = 15 * time.Minute
	// maxUnusedAge is the age beyond which kcoord no longer closes an unused connection to wake a hanging producer. A recent
	// connection may have been opened because the cluster changed. An older unused connection just means that its client is idle.
	maxUnusedAge = 15 * time.Second
	// maxHelped limits how many producers and coordinator lookups the workarounds remember. It applies to changes.helped and to
	// recentLookups.
	maxHelped = 100_000
)

// Cluster is a node's view of its cluster.
type Cluster struct {
	Role        any     // a comparable value that changes with each term of the quorum's leader
	Brokers     []int32 // the sorted ids of the brokers and voters that count as running
	Unlisted    []int32 // the ids in Brokers that Metadata omits for librdkafka
	LacksLeader bool
}

// hasDepartureSince reports whether a node has left since an earlier view of the cluster. Either it has stopped, or it still runs
// but Metadata no longer lists it.
func (c Cluster) hasDepartureSince(earlier Cluster) bool {
	return slices.ContainsFunc(earlier.Brokers, func(id int32) bool {
		hasStopped := !slices.Contains(c.Brokers, id)
		isNewlyUnlisted := slices.Contains(c.Unlisted, id) && !slices.Contains(earlier.Unlisted, id)
		return hasStopped || isNewlyUnlisted
	})
}

// changes tracks when the cluster last changed. The start of the server also counts as a change.
type changes struct {
	mu         sync.Mutex
	cluster    Cluster
	changedAt  time.Time
	leftAt     time.Time            // when a node last stopped, or disappeared from Metadata
	needsRound bool                 // a node left at leftAt, and no Round has closed the unused connections for that reason yet
	wokenAt    map[uint64]time.Time // when kcoord last woke a hanging producer, by the hash of its client id; see repeatPeriod
	helped     map[uint64]bool      // the producers and lookups that have got a workaround since changedAt; see markHelped
}

// producer is a producer that has added offsets to its transaction.
type producer struct {
	id          uint64    // the hash of its transactional id
	silentSince time.Time // when AddOffsetsToTxn was answered; zero until then
}

var idSeed = maphash.MakeSeed()

// Round is one pass over a server's connections, in which kcoord wakes hanging librdkafka producers by closing connections. The
// Round says which kinds of connections may be closed.
type Round struct {
	now                         time.Time
	wakesProducers, wakesUnused bool
}

// MayWake reports whether this round may close any connection to wake a hanging producer. If so, the server must check each
// connection.
func (r Round) MayWake() bool { return r.wakesProducers || r.wakesUnused }

// NoteCluster records the node's current view of the cluster. The result says which kinds of connections the server may now close
// to wake hanging producers. The server calls NoteCluster regularly.
func (s *Server) NoteCluster(now time.Time, cluster Cluster) Round {
	s.lookups.expire(now)
	ch := &s.changes
	ch.mu.Lock()
	defer ch.mu.Unlock()
	hasDeparture := cluster.hasDepartureSince(ch.cluster)
	if hasDeparture {
		ch.leftAt, ch.needsRound = now, true
	}
	if ch.helped == nil || hasDeparture || cluster.Role != ch.cluster.Role || !slices.Equal(cluster.Brokers, ch.cluster.Brokers) {
		ch.changedAt, ch.helped = now, map[uint64]bool{}
	}
	ch.cluster = cluster
	maps.DeleteFunc(ch.wokenAt, func(_ uint64, at time.Time) bool { return now.Sub(at) >= repeatPeriod })
	// Closing an unused connection wakes a hanging producer. After a node has left, wait before closing such connections, because
	// the producers need time to connect elsewhere. While this node has no leader, it may not notice that another node has left,
	// so allow closing them in every Round.
	isDepartureDue := ch.needsRound && now.Sub(ch.leftAt) >= 2*WakeDelay
	if isDepartureDue {
		ch.needsRound = false
	}
	return Round{now: now, wakesProducers: now.Sub(ch.changedAt) <= wakePeriod, wakesUnused: isDepartureDue || cluster.LacksLeader}
}

// followsDeparture reports whether a node has left so recently that a client may still use its address.
func (ch *changes) followsDeparture(now time.Time) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return now.Sub(ch.leftAt) <= maxLookupGap
}

// noteWake records that kcoord has closed a connection to wake a hanging producer with this client id, so that kcoord can repeat
// the wake-up. It does nothing unless a node has recently left the cluster. If no node has left, the producer was probably just
// slow.
func (ch *changes) noteWake(now time.Time, client uint64) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if now.Sub(ch.leftAt) <= wakePeriod {
		ch.wokenAt[client] = now
	}
}

func (ch *changes) followsWake(now time.Time, client uint64) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return now.Sub(ch.wokenAt[client]) < repeatPeriod
}

// markHelped records that kcoord applies a workaround to a producer, or to a lookup of a coordinator. id identifies the producer
// or the lookup. For each id, markHelped returns true at most once after each change of the cluster.
func (ch *changes) markHelped(id uint64) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.helped[id] || len(ch.helped) >= maxHelped {
		return false
	}
	ch.helped[id] = true
	return true
}

// NoteAddOffsets is called before an AddOffsetsToTxn is handled.
func (c *Conn) NoteAddOffsets(transactionalID string) {
	c.producer.Store(&producer{id: maphash.String(idSeed, transactionalID)})
}

// NoteOffsetsAdded is called before the response to an AddOffsetsToTxn, from any goroutine.
func (c *Conn) NoteOffsetsAdded(now time.Time) {
	if p := c.producer.Load(); p != nil {
		c.producer.CompareAndSwap(p, &producer{p.id, now})
	}
}

func (c *Conn) noteUse(key kmsg.Key) {
	switch key {
	case kmsg.SASLHandshake, kmsg.SASLAuthenticate:
		return
	case kmsg.Metadata, kmsg.FindCoordinator, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry:
		// librdkafka sends these requests on any connection, so the connection still counts as unused. But kcoord may just have
		// closed another connection to wake a hanging producer, and that producer may need this one to find its coordinator. So
		// keep this connection open when kcoord repeats the wake-up.
		c.mayRepeatWake.Store(false)
		return
	case kmsg.EndTxn, kmsg.InitProducerID:
		c.producer.Store(nil)
	}
	if c.unusedSince.Load() != nil {
		c.unusedSince.Store(nil)
	}
}

// ShouldWake reports whether to close a connection to wake a hanging producer (the workarounds WakeProducer and WakeUnused). The
// connection must have no requests in flight. If a node has recently left, ShouldWake also records the wake-up for
// ShouldRepeatWake. Any goroutine may call it.
func (c *Conn) ShouldWake(r Round) bool {
	if !c.MayBeLibrdkafka() || !c.decideWake(r) {
		return false
	}
	c.server.changes.noteWake(r.now, c.client.Load())
	return true
}

// ShouldRepeatWake reports whether to close an unused connection that opened just after kcoord woke a hanging producer with the
// same client id (the workaround WakeUnused). The connection may belong to another client, so the server must call this method
// only for a port that carries no records. Any goroutine may call it.
func (c *Conn) ShouldRepeatWake(r Round) bool {
	return c.MayBeLibrdkafka() && c.mayRepeatWake.Load() && c.isNewAndUnused(r.now) && c.server.use(WakeUnused)
}

func (c *Conn) decideWake(r Round) bool {
	if p := c.producer.Load(); p != nil && r.wakesProducers {
		isSilent := !p.silentSince.IsZero() && r.now.Sub(p.silentSince) >= WakeDelay
		return isSilent && c.server.changes.markHelped(p.id) && c.server.use(WakeProducer)
	}
	return r.wakesUnused && c.isNewAndUnused(r.now) && c.server.use(WakeUnused)
}

func (c *Conn) isNewAndUnused(now time.Time) bool {
	since := c.unusedSince.Load()
	if since == nil {
		return false
	}
	age := now.Sub(*since)
	return age >= WakeDelay && age < maxUnusedAge
}
