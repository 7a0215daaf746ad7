package marker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/wait"
)

// cachedRoute is a route, and the time when it was requested.
type cachedRoute struct {
	Route
	asked time.Time
}

// node is a broker to which the Sender has sent markers.
type node struct {
	busy bool        // a request is in flight
	next chan *batch // has room for one batch, and is empty unless the node is busy
}

// newNode starts one long-lived goroutine that sends all batches of markers to a broker. That is cheaper than a goroutine for
// each batch, whose stack would have to grow each time.
func (s *Sender) newNode() *node {
	n := &node{next: make(chan *batch, 1)}
	s.done.Go(func() {
		for {
			select {
			case b := <-n.next:
				s.write(b)
			case <-s.ctx.Done():
				return
			}
		}
	})
	return n
}

// run does the work of the Sender until the Sender is closed.
func (s *Sender) run() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		timer.Reset(s.step())
		select {
		case <-s.ctx.Done():
			return
		case <-s.wake:
		case <-timer.C:
		}
	}
}

// step does all work that is due, and returns the time until there is more.
func (s *Sender) step() time.Duration {
	now := time.Now()
	s.retryGroups(now)
	s.route(now)
	s.dispatch(now)
	s.reportAll(now)
	return s.idleTime(now)
}

// retryGroups retries the markers for kcoord's own partitions of __consumer_offsets whose earlier write has failed.
func (s *Sender) retryGroups(now time.Time) {
	type retry struct {
		j      *job
		groups []int
	}
	var all []retry
	s.mu.Lock()
	for _, j := range s.jobs {
		r := retry{j: j}
		for i := range j.targets {
			if p := &j.targets[i]; p.topic == txn.OffsetsTopic && p.ready(now) {
				p.state = sent
				r.groups = append(r.groups, i)
			}
		}
		if r.groups != nil {
			all = append(all, r)
		}
	}
	s.mu.Unlock()
	for _, r := range all {
		s.writeGroups(r.j, r.groups)
	}
}

func (p *target) ready(now time.Time) bool { return p.state == pending && !now.Before(p.retryAt) }

// leader returns the leader of partition p from the cache of leader lookups. The second result is false if the cache has no
// recent leader for p. That includes a topic that the last lookup did not find: the topic may have been created since, so each
// attempt looks it up again.
func (s *Sender) leader(p *target, now time.Time) (int32, bool) {
	k, cached := s.routes[p.topic]
	leader, known := k.Leaders[p.index]
	return leader, cached && known && leader >= 0 && !k.asked.Before(p.routeAfter) && now.Sub(k.asked) < routeAge
}

// route looks up the leaders that are not cached.
func (s *Sender) route(now time.Time) {
	need := map[string]bool{}
	s.mu.Lock()
	for _, j := range s.jobs {
		for i := range j.targets {
			p := &j.targets[i]
			if p.topic != txn.OffsetsTopic && p.ready(now) {
				if _, known := s.leader(p, now); !known {
					need[p.topic] = true
				}
			}
		}
	}
	s.mu.Unlock()
	if len(need) == 0 || s.o.Brokers == nil {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, writeTimeout)
	defer cancel()
	topics := slices.Sorted(maps.Keys(need))
	for i := range topics {
		topics[i] = txn.NameAtBroker(topics[i])
	}
	routes, err := s.o.Brokers.Route(ctx, topics)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		routes = nil
	}
	for topic := range need {
		delete(s.routes, topic)
		if r, answered := routes[txn.NameAtBroker(topic)]; answered {
			s.routes[topic] = cachedRoute{r, now}
		}
	}
	s.handleRoutes(need, now)
}

// handleRoutes applies the result of a leader lookup to the partitions that wait for markers. A partition without a leader is
// retried later. A deleted partition is dropped.
func (s *Sender) handleRoutes(asked map[string]bool, now time.Time) {
	for _, j := range s.jobs {
		for i := range j.targets {
			p := &j.targets[i]
			if !asked[p.topic] || !p.ready(now) {
				continue
			}
			k, answered := s.routes[p.topic]
			leader, exists := k.Leaders[p.index]
			switch {
			case answered && (k.Absent || (!exists && len(k.Leaders) > 0)):
				s.countAbsence(j, p, now)
			case !exists || leader < 0:
				p.absences, p.failure = 0, "no broker names a leader for the partition"
				p.retryLater(now)
			default:
				p.absences = 0
			}
		}
	}
}

const (
	absencesNeeded  = 4
	absenceInterval = 400 * time.Millisecond
)

// countAbsence handles a lookup that did not find a partition. After absencesNeeded such lookups, the partition counts as
// deleted.
func (s *Sender) countAbsence(j *job, p *target, now time.Time) {
	if p.absences++; p.absences < absencesNeeded {
		p.state, p.retryAt, p.routeAfter = pending, now.Add(absenceInterval), now.Add(1)
		return
	}
	s.o.Log.Info().Str("transactionalId", j.TransactionalID).Str("topic", p.topic).Int32("partition", p.index).
		Msg("a partition is missing or was deleted; it gets its transaction marker if it returns")
	j.markDeleted(p)
}

// dispatch sends all due markers to the brokers that have no request in flight.
func (s *Sender) dispatch(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	batches := map[int32]*batch{}
	for _, id := range slices.Sorted(maps.Keys(s.jobs)) {
		j := s.jobs[id]
		for i := range j.targets {
			p := &j.targets[i]
			leader, known := s.leader(p, now)
			if p.topic == txn.OffsetsTopic || !p.ready(now) || !known || j.mustWait(p) {
				continue
			}
			if len(s.missingOutputs(j, p)) > 0 {
				p.retryAt = now.Add(maxBackoff) // poll, because nothing wakes the Sender when the deleted partitions stop holding up this marker
				continue
			}
			n := s.nodes[leader]
			if n == nil {
				n = s.newNode()
				s.nodes[leader] = n
			}
			if n.busy {
				continue
			}
			b := batches[leader]
			if b == nil {
				b = &batch{node: leader}
				batches[leader] = b
			}
			p.state = sent
			b.add(j, i)
		}
	}
	for leader, b := range batches {
		s.nodes[leader].busy = true
		s.nodes[leader].next <- b
	}
}

// awaitsBusyBrokers reports whether a job has pending markers, and all of them are for brokers with a request in flight. Such a
// job needs no timer, because each response wakes the method run, which then visits all jobs. REQUIRES mu.
func (s *Sender) awaitsBusyBrokers(j *job) (awaits bool) {
	for i := range j.targets {
		p := &j.targets[i]
		if p.state == sent {
			continue
		}
		leader, known := s.leader(p, j.began)
		if n := s.nodes[leader]; !known || n == nil || !n.busy {
			return false
		}
		awaits = true
	}
	return awaits
}

// batch is the content of one request.
type batch struct {
	node  int32
	jobs  []batched
	epoch int32 // the coordinator epoch
	leap  int32 // how far to raise the epoch: the maximum target.leap of the partitions that refused it; 0 if none did
}

type batched struct {
	j       *job
	targets []int
}

func (b *batch) add(j *job, part int) {
	if n := len(b.jobs); n == 0 || b.jobs[n-1].j != j {
		b.jobs = append(b.jobs, batched{j: j})
	}
	last := &b.jobs[len(b.jobs)-1]
	last.targets = append(last.targets, part)
}

func (b *batch) request(coordinatorEpoch int32) *kmsg.WriteTxnMarkersRequest {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	for _, one := range b.jobs {
		m := kmsg.NewWriteTxnMarkersRequestMarker()
		m.ProducerID, m.ProducerEpoch = int64(one.j.Attempt.Producer.ID), int16(one.j.Attempt.Producer.Epoch)
		m.Committed, m.CoordinatorEpoch, m.TransactionVersion = one.j.Commit, coordinatorEpoch, int8(one.j.TransactionVersion)
		for _, i := range one.targets {
			p := &one.j.targets[i]
			topic := txn.NameAtBroker(p.topic)
			if n := len(m.Topics); n == 0 || m.Topics[n-1].Topic != topic {
				m.Topics = append(m.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: topic})
			}
			t := &m.Topics[len(m.Topics)-1]
			t.Partitions = append(t.Partitions, p.index)
		}
		req.Markers = append(req.Markers, m)
	}
	return req
}

// write sends a batch and handles the response.
func (s *Sender) write(b *batch) {
	ctx, cancel := context.WithTimeout(s.ctx, writeTimeout)
	defer cancel()
	b.epoch = s.Epoch()
	resp, err := s.o.Brokers.Write(ctx, b.node, b.request(b.epoch))
	if errors.Is(err, ErrUnanswered) && s.ctx.Err() == nil { // Close needs no new epoch: the next Sender starts with a higher one
		s.raiseEpoch()
	}
	now := time.Now()
	s.mu.Lock()
	s.handleResponse(b, resp, err, now)
	if b.leap > 0 {
		s.mu.Unlock()
		s.overtake(b.epoch, b.leap)
		s.mu.Lock()
	}
	s.nodes[b.node].busy = false
	var reports [][]txn.Request
	for _, one := range b.jobs {
		reports = append(reports, s.takeReports(one.j, now))
	}
	s.mu.Unlock()
	for i, one := range b.jobs {
		s.report(one.j, reports[i])
	}
	wait.Signal(s.wake)
}

// reportAll tells the shards which markers have been written so far, for transactions whose other markers are slow.
func (s *Sender) reportAll(now time.Time) {
	s.mu.Lock()
	reports := map[*job][]txn.Request{}
	for _, j := range s.jobs {
		if r := s.takeReports(j, now); len(r) > 0 {
			reports[j] = r
		}
	}
	s.mu.Unlock()
	for j, r := range reports {
		s.report(j, r)
	}
}

// idleTime returns the time until the next work is due. An event may wake the Sender earlier.
func (s *Sender) idleTime(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := now.Add(time.Hour)
	sooner := func(t time.Time) {
		if t.Before(next) {
			next = t
		}
	}
	for _, j := range s.jobs {
		if !j.reporting && j.open == 0 {
			sooner(j.reportAt)
		} else if !j.reporting {
			sooner(j.nextPartial)
		}
		for i := range j.targets {
			if p := &j.targets[i]; p.state == pending && p.retryAt.After(now) {
				sooner(p.retryAt) // targets that are already due need no timer: the response of their busy broker wakes the Sender
			}
		}
	}
	return max(time.Until(next), time.Millisecond)
}
