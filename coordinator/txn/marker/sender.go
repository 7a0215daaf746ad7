package marker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/wait"
)

// Brokers gives access to the brokers of the cluster.
type Brokers interface {
	// Route returns the partition leaders of topics. It must ask the cluster each time. Topics without an answer are
	// missing in the result.
	Route(ctx context.Context, topics []string) (map[string]Route, error)
	// Write sends markers to a broker. It returns ErrUnanswered if they were sent but no response came.
	Write(ctx context.Context, node int32, req *kmsg.WriteTxnMarkersRequest) (*kmsg.WriteTxnMarkersResponse, error)
}

// ErrUnanswered means that a request was sent and got no response. It may still reach the broker, even after later
// requests.
var ErrUnanswered = errors.New("the request may still reach the broker")

// Route is the cluster's answer about a topic.
type Route struct {
	Absent  bool            // the topic does not exist
	Leaders map[int32]int32 // by partition: the id of the leader, or -1 if there is none
	TopicID [16]byte        // zero if it is unknown
}

// Marker ends the transaction of a producer in a shard of groups.
type Marker struct {
	Producer           txn.Producer
	Commit             bool
	CoordinatorEpoch   int32
	TransactionVersion int16
	TransactionalID    string
}

// Options are the dependencies and settings of a Sender.
type Options struct {
	Brokers Brokers // nil: markers are written only to groups
	// Group writes a marker to a partition of __consumer_offsets, which is a shard of groups. It calls reply once, possibly
	// before it returns. Group must not block.
	Group func(partition int32, m Marker, reply func(error))
	// Groups is the number of partitions of __consumer_offsets.
	Groups int
	// Report sends a request to the transaction's shard, and calls reply once. Report must not block.
	Report func(req txn.Request, reply func(error))
	// MissingOutputs returns the partitions, such as "orders-0", that a committed transaction wrote to and that the brokers now
	// report as deleted. While the result is not empty, the Sender holds back the marker that commits the transaction's offsets
	// at the broker. The function must not block. If it is nil, no marker is held back.
	MissingOutputs func(txn.Attempt) []string
	// CoordinatorEpoch is sent with every marker. It must be higher than that of any earlier Sender, because partitions
	// refuse markers with a lower one.
	CoordinatorEpoch int32
	// RaiseEpochAbove returns a coordinator epoch that is higher than all earlier ones, and higher than its argument. All later
	// Senders must start above the returned epoch. The function must fail if this node is no longer the leader of its quorum.
	//
	// If the field is nil, the Sender changes its epoch only after a lost response, and then by one. If a partition has seen a
	// higher epoch, its marker waits until the Sender's epoch has caught up.
	RaiseEpochAbove func(seen int32) (int32, error)
	Log             zerolog.Logger
}

// Sender writes markers until it is closed.
type Sender struct {
	o      Options
	ctx    context.Context
	cancel context.CancelFunc
	wake   chan struct{}
	done   sync.WaitGroup // waits for the method run, and for the goroutine of each broker

	raising sync.Mutex // held while RaiseEpochAbove runs

	mu     sync.Mutex
	epoch  int32 // the coordinator epoch of the next markers
	counts Counters
	closed bool
	jobs   map[string]*job // by transactional id
	nodes  map[int32]*node
	routes map[string]cachedRoute // by topic
}

// job is a decided transaction whose markers are not all written and reported.
type job struct {
	txn.SendMarkers
	began   time.Time
	targets []target
	open    int // targets that are neither written nor deleted

	nextPartial time.Time // when to next report the markers written so far, if the job is unfinished
	reporting   bool
	reportAt    time.Time // when to repeat a failed report
}

// target is a partition that needs the marker.
type target struct {
	topic      string
	index      int32
	state      targetState
	retryAt    time.Time
	backoff    time.Duration // the latest wait before another attempt
	routeAfter time.Time     // the leader must have been looked up after this time
	absences   int           // successive answers that the partition does not exist
	leap       int32         // how far to raise the coordinator epoch after this partition refused it; doubles each time
	reported   bool          // the transaction's shard was told that the marker is written or the partition is deleted
	logged     bool          // a warning about a failure was logged
	failure    string        // why the latest attempt failed, for Obstacle
}

type targetState uint8

const (
	pending targetState = iota
	sent
	written
	deleted // the partition does not exist any more
)

// New starts a Sender.
func New(o Options) *Sender {
	s := &Sender{o: o, epoch: o.CoordinatorEpoch, wake: make(chan struct{}, 1), jobs: map[string]*job{}, nodes: map[int32]*node{}, routes: map[string]cachedRoute{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.done.Go(s.run)
	return s
}

// Close stops the Sender. The shards send their pending markers again to the next Sender.
func (s *Sender) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.cancel()
	s.done.Wait()
}

// Send writes the markers of a decided transaction. It ignores transactions that it is already working on.
func (s *Sender) Send(e txn.SendMarkers) {
	s.mu.Lock()
	if old := s.jobs[e.TransactionalID]; s.closed || old != nil && old.Attempt.Is(e.Attempt) {
		s.mu.Unlock()
		return
	}
	j := s.newJob(e)
	s.jobs[e.TransactionalID] = j
	groups, others := j.takeGroups(s.o.Groups)
	mustWake := others && !s.awaitsBusyBrokers(j)
	s.mu.Unlock()
	s.writeGroups(j, groups)
	if mustWake {
		wait.Signal(s.wake)
	}
}

func (s *Sender) newJob(e txn.SendMarkers) *job {
	now := time.Now()
	j := &job{SendMarkers: e, began: now, nextPartial: now.Add(partialReportAfter)}
	for _, t := range e.Topics {
		for _, p := range t.Partitions {
			j.targets = append(j.targets, target{topic: t.Name, index: p})
		}
	}
	j.open = len(j.targets)
	return j
}

// takeGroups returns the indexes of the job's pending targets in __consumer_offsets, and marks them as sent. count is the number
// of partitions of that topic. The second result reports whether the job has other work, such as markers for brokers. REQUIRES
// mu.
func (j *job) takeGroups(count int) (groups []int, others bool) {
	for i := range j.targets {
		p := &j.targets[i]
		switch {
		case p.topic != txn.OffsetsTopic || p.state != pending:
			others = others || p.state == pending
		case int(p.index) < count:
			p.state = sent
			groups = append(groups, i)
		default: // __consumer_offsets had more partitions when the transaction added this one, so treat it as deleted
			j.markDeleted(p)
			others = true
		}
	}
	return groups, others || j.open == 0
}

// writeGroups writes a job's markers to kcoord's own partitions of __consumer_offsets. The argument groups has their indexes in
// j.targets. If a write fails, retryGroups repeats it later.
func (s *Sender) writeGroups(j *job, groups []int) {
	m := Marker{j.Attempt.Producer, j.Commit, s.Epoch(), j.TransactionVersion, j.TransactionalID}
	for _, i := range groups {
		s.o.Group(j.targets[i].index, m, func(err error) {
			s.mu.Lock()
			if err != nil {
				j.targets[i].failure = fmt.Sprintf("kcoord cannot store it (%v)", err)
				j.targets[i].retryLater(time.Now())
				s.counts.Retried++
				s.mu.Unlock()
				wait.Signal(s.wake)
				return
			}
			j.markWritten(&j.targets[i])
			s.counts.Written++
			reports := s.takeReports(j, time.Now())
			s.mu.Unlock()
			s.report(j, reports)
		})
	}
}

// markWritten records that target p has got its marker. REQUIRES mu.
func (j *job) markWritten(p *target) {
	p.state = written
	j.open--
}

// markDeleted records that the partition of target p does not exist any more. REQUIRES mu.
func (j *job) markDeleted(p *target) {
	p.state = deleted
	j.open--
}

// retryLater schedules another attempt, with a growing backoff. REQUIRES mu.
func (p *target) retryLater(now time.Time) {
	p.state = pending
	p.backoff = min(max(2*p.backoff, minBackoff), maxBackoff)
	p.retryAt, p.routeAfter = now.Add(p.backoff), now
}

const (
	minBackoff = 20 * time.Millisecond
	maxBackoff = time.Second
	// refusedBackoff is the time between attempts after a broker has refused a marker.
	refusedBackoff = 10 * time.Second
	// partialReportAfter is the time between two progress reports for a transaction that still lacks some markers.
	partialReportAfter = time.Second
	// routeAge is the maximum age of a cached route.
	routeAge = 30 * time.Second
	// writeTimeout bounds a request to a broker.
	writeTimeout = 30 * time.Second
)

// Counters are counts since the Sender was started.
type Counters struct {
	Written int64 // written markers
	Retried int64 // failed attempts
}

func (s *Sender) Counters() Counters {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts
}

// Waiting returns the number of transactions whose markers are not all written and reported. The second result is the time at
// which Send received the oldest of these transactions.
func (s *Sender) Waiting() (n int, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, j := range s.jobs {
		if since.IsZero() || j.began.Before(since) {
			since = j.began
		}
	}
	return len(s.jobs), since
}
