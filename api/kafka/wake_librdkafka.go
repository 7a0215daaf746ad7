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
// A waiting producer can also reconnect to a node without a leader, and send nothing there. That connection would outlive the node's
// place in Metadata. So such a node keeps closing the connections that librdkafka has not used.

var errWake = errors.New("a producer of librdkafka may be waiting for a coordinator that has left")

const (
	// wakeDelay must exceed one second, because librdkafka does not look for the coordinator sooner.
	wakeDelay = 2 * time.Second
	// wakePeriod is how long librdkafka keeps an unused coordinator by default.
	wakePeriod = 15 * time.Minute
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
	woken     map[uint64]bool // by the hash of the transactional id
}

var wakeSeed = maphash.MakeSeed()

func (w *wakeups) noteCluster(now time.Time, role *Role, brokers []int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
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

// noteCluster compares the role and the ids in Metadata with the previous ones.
func (s *Server) noteCluster(now time.Time) {
	var role *Role
	ids := slices.Clone(s.o.Upstream.Live())
	if q := s.o.Quorum; q != nil {
		role = q.Role()
		for _, p := range q.Standbys() {
			ids = append(ids, p.asBroker().ID)
		}
	}
	slices.Sort(ids)
	s.wakeups.noteCluster(now, role, ids)
	if role != nil && role.Node == nil && role.Leader == nil {
		s.wakeUnused(now, role)
	}
}

// unusedConn describes a connection that librdkafka has opened, but not used.
type unusedConn struct {
	since time.Time
	role  *Role
}

// wakeUnused closes the unused connections that were opened in a role.
func (s *Server) wakeUnused(now time.Time, role *Role) {
	for _, c := range s.connections() {
		if u := c.unused.Load(); u != nil && u.role == role && now.Sub(u.since) >= wakeDelay {
			c.close(errWake)
		}
	}
}

// noteUse ignores the requests that librdkafka sends over any connection.
func (c *conn) noteUse(key kmsg.Key) {
	switch key {
	case kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.Metadata, kmsg.FindCoordinator:
	default:
		if c.unused.Load() != nil {
			c.unused.Store(nil)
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
