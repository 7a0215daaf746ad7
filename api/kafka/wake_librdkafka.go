package kafka

import (
	"errors"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// librdkafka's producer keeps a group's coordinator after that broker has left Metadata (librdkafka's issue 5511). It then
// hangs between AddOffsetsToTxn and TxnOffsetCommit, until its transaction has timed out. But it looks for the coordinator again
// whenever one of its connections ends. So kcoord closes the connection of a producer that stays silent after AddOffsetsToTxn.
//
// The TxnOffsetCommit may have gone to another node, so a silent producer may merely be slow. Reconnecting does not harm its
// transaction, but librdkafka logs it. So this happens at most once for each producer after each change of the cluster.
//
// The connection of the AddOffsetsToTxn may also end too early. The producer then opens another one, but sends nothing there. So kcoord
// closes new connections that librdkafka has not used: once after an id has left Metadata, and repeatedly on a node without a leader.
// Such a node may not see that the id has left.

var errWake = errors.New("a producer of librdkafka may be waiting for a coordinator that has left")

const (
	// wakeDelay must exceed one second, because librdkafka does not look for the coordinator sooner.
	wakeDelay = 2 * time.Second
	// wakePeriod is how long librdkafka keeps an unused coordinator by default.
	wakePeriod = 15 * time.Minute
	// maxUnusedAge tells the connections that a change has caused from those of idle clients.
	maxUnusedAge = 15 * time.Second
	// maxWoken limits the memory for transactional ids.
	maxWoken = 100_000
	// clusterInterval is how often the server looks for a change of the cluster.
	clusterInterval = 500 * time.Millisecond
)

// wakeups has the producers that were woken since the cluster's latest change. The server's start counts as a change.
type wakeups struct {
	mu        sync.Mutex
	role      *Role
	brokers   []int32
	changedAt time.Time
	leftAt    time.Time       // when an id has left Metadata; zero once takeDeparture has reported it
	woken     map[uint64]bool // by the hash of the transactional id
}

var wakeSeed = maphash.MakeSeed()

func (w *wakeups) noteCluster(now time.Time, role *Role, brokers []int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.ContainsFunc(w.brokers, func(id int32) bool { return !slices.Contains(brokers, id) }) {
		w.leftAt = now
	}
	if w.woken == nil || role != w.role || !slices.Equal(brokers, w.brokers) {
		w.role, w.brokers, w.changedAt, w.woken = role, brokers, now, map[uint64]bool{}
	}
}

// take reports whether a producer may be woken now.
func (w *wakeups) take(now time.Time, id string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	hash := maphash.String(wakeSeed, id)
	if now.Sub(w.changedAt) > wakePeriod || w.woken[hash] || len(w.woken) >= maxWoken {
		return false
	}
	w.woken[hash] = true
	return true
}

// takeDeparture reports once that an id has left Metadata, after the producers have had time to connect elsewhere.
func (w *wakeups) takeDeparture(now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leftAt.IsZero() || now.Sub(w.leftAt) < 2*wakeDelay {
		return false
	}
	w.leftAt = time.Time{}
	return true
}

// noteCluster compares the role and the ids in Metadata with the previous ones.
func (s *Server) noteCluster(now time.Time) {
	var role *Role
	ids := slices.Clone(s.o.Upstream.Live())
	if q := s.o.Quorum; q != nil {
		role = q.Role()
		if leader, ok := q.Leader(); ok {
			ids = append(ids, leader.asBroker().ID)
		}
		for _, p := range q.Standbys() {
			ids = append(ids, p.asBroker().ID)
		}
	}
	slices.Sort(ids)
	s.wakeups.noteCluster(now, role, slices.Compact(ids))
	lacksLeader := role != nil && role.Node == nil && role.Leader == nil
	if s.wakeups.takeDeparture(now) || lacksLeader {
		s.wakeUnused(now)
	}
}

func (s *Server) wakeUnused(now time.Time) {
	for _, c := range s.connections() {
		if c.isNewAndUnused(now) {
			c.close(errWake)
		}
	}
}

func (c *conn) isNewAndUnused(now time.Time) bool {
	since := c.unusedSince.Load()
	if since == nil || now.Sub(*since) < wakeDelay || now.Sub(*since) >= maxUnusedAge {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls) == 0
}

// noteUse ignores the requests that librdkafka sends over any connection.
func (c *conn) noteUse(key kmsg.Key) {
	switch key {
	case kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.Metadata, kmsg.FindCoordinator, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry:
	default:
		if c.unusedSince.Load() != nil {
			c.unusedSince.Store(nil)
		}
	}
}

func isLibrdkafka(software string) bool {
	return strings.Contains(software, "rdkafka") || strings.HasPrefix(software, "confluent-kafka")
}

// handleAndWatch is conn.handle for a request of librdkafka.
func (c *conn) handleAndWatch(k *slot, handler call.Handler, body []byte, n, elements int) error {
	switch k.API.Key {
	case kmsg.EndTxn, kmsg.InitProducerID:
		c.stopWakeTimer()
	case kmsg.AddOffsetsToTxn:
		req := &kmsg.AddOffsetsToTxnRequest{Version: k.Version}
		if wire.DecodeRequest(req, body) == nil {
			defer c.startWakeTimer(strings.Clone(req.TransactionalID)) // the delay begins with the response
		}
	}
	return c.handle(k, handler, body, n, elements)
}

func (c *conn) stopWakeTimer() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wakeTimer != nil {
		c.wakeTimer.Stop()
		c.wakeTimer = nil
	}
}

// startWakeTimer keeps checking while the producer is silent, because kcoord may notice the change later than the producer.
func (c *conn) startWakeTimer(id string) {
	c.stopWakeTimer()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wakeTimer = time.AfterFunc(wakeDelay, func() {
		c.mu.Lock()
		isSilent := c.wakeTimer != nil && c.closeErr == nil
		wakes := isSilent && len(c.calls) == 0 && c.srv.wakeups.take(time.Now(), id)
		if isSilent && !wakes {
			c.wakeTimer.Reset(wakeDelay)
		}
		c.mu.Unlock()
		if wakes {
			c.close(errWake)
		}
	})
}
