package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/commitlog"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/wait"
)

const retention = 4 * time.Hour

var (
	defaults   = Config{Enabled: true, Interval: time.Second, Rate: 250}
	errCrashed = errors.New("crashed")
	firstID    = [16]byte{1}
)

// world is kcoord's store and two brokers, in fake time. Broker 2 coordinates the groups that begin with "2". One fake
// answers for both. All offsets belong to the topic "t".
type world struct {
	t *testing.T
	*Mirror
	stop func()

	mu           sync.Mutex
	broker       *clustertest.Broker
	kcoord, copy map[string]clustertest.Offsets // copy is broker.Offsets
	notes        map[string][]byte
	isOld, held  map[string]bool
	isConsumer   map[string]bool // in kcoord
	committing   []Commit
	output       bytes.Buffer
	commits      int
	requests     map[kmsg.Key]int
	committed    time.Time // of all offsets in kcoord

	crashIn int      // the durable steps until a crash; negative: none
	hangs   bool     // broker 2 does not answer
	lose    kmsg.Key // the next request of this API times out, and stays in late
	late    kmsg.Request
	unsent  kmsg.Key // the next request of this API gets no connection

	latest   commitlog.Commit // of each group in the broker's log
	logErr   error
	logReads int

	latency  time.Duration // of a commit
	throttle time.Duration // in the response to a commit

	inFlight, mostInFlight int // commits with a latency

	ownRetentions int // commits that have requested a retention time
}

func run(t *testing.T, name string, test func(w *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := clustertest.New()
			w := &world{
				t: t, broker: b, kcoord: map[string]clustertest.Offsets{}, copy: b.Offsets, notes: map[string][]byte{}, isOld: map[string]bool{},
				held: map[string]bool{}, isConsumer: map[string]bool{}, requests: map[kmsg.Key]int{}, stop: func() {},
			}
			w.setTopic(firstID, 2)
			w.restart()
			defer func() { w.stop() }()
			test(w)
		})
	})
}

// restart replaces the mirror, which loses its queue.
func (w *world) restart() {
	w.stop()
	ctx, cancel := context.WithCancel(context.Background())
	w.crashIn, w.Mirror = -1, New(store{w}, brokers{w}, brokers{w}, zerolog.New(zerolog.SyncWriter(&w.output)))
	w.Configure(defaults)
	var running sync.WaitGroup
	running.Go(func() { w.Run(ctx) })
	w.stop = func() { cancel(); running.Wait() }
}

// pass advances the fake time.
func (w *world) pass(d time.Duration) {
	<-time.After(d + time.Microsecond)
	synctest.Wait()
}

func (w *world) do(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// put sets the offsets of the first partitions. It deletes those that are -1.
func (w *world) put(side map[string]clustertest.Offsets, group string, values ...int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if side[group] == nil {
		side[group] = clustertest.Offsets{}
	}
	for i, v := range values {
		o := cluster.Offset{Topic: "t", Partition: int32(i), Offset: v, LeaderEpoch: 3, Metadata: "m"}
		side[group][o.TopicPartition()] = o
		if v < 0 {
			delete(side[group], o.TopicPartition())
		}
	}
}

func (w *world) commit(group string, values ...int64) {
	w.put(w.kcoord, group, values...)
	w.do(func() { w.committed = time.Now() })
	w.Changed(group, false)
}

func (w *world) delete(group string) {
	w.do(func() { delete(w.kcoord, group) })
	w.Changed(group, true)
}

// expect checks the broker's offsets of a group, and its bypass.
func (w *world) expect(group, bypass string, want ...int64) {
	w.t.Helper()
	var got []int64
	w.do(func() {
		for _, o := range w.copy[group].Sorted() {
			got = append(got, o.Offset)
		}
	})
	if status := w.Status(group); !slices.Equal(got, want) || status.Bypass != bypass {
		w.t.Fatalf("%s has %v at the broker, and %+v; want %v and bypass %q", group, got, status, want, bypass)
	}
}

// groupOf has an empty group of each form.
var groupOf = map[form]clustertest.Group{
	simple: {Type: cluster.ClassicGroup}, classic: {Type: cluster.ClassicGroup, ProtocolType: "consumer"}, consumer: {Type: cluster.ConsumerGroup},
}

// join gives a group a member at the broker.
func (w *world) join(group, groupType string) {
	w.do(func() {
		w.broker.Groups[group] = clustertest.Group{Type: groupType, ProtocolType: "consumer", Topic: "t", Members: []clustertest.Member{{MemberID: "client"}}}
	})
}

// leave removes the members of some groups at the broker.
func (w *world) leave(groups ...string) {
	w.do(func() {
		for _, id := range groups {
			g := w.broker.Groups[id]
			g.Members = nil
			w.broker.Groups[id] = g
		}
	})
}

// setTopic replaces the topic at the broker. kcoord knows it by firstID.
func (w *world) setTopic(id [16]byte, partitions int32) {
	w.do(func() { w.broker.Topics["t"] = clustertest.Topic{ID: id, Partitions: partitions} })
}

func (w *world) expectForm(group string, want form) {
	w.t.Helper()
	w.do(func() {
		got := w.broker.Group(group)
		if got.Type != groupOf[want].Type || got.ProtocolType != groupOf[want].ProtocolType || len(got.Members) > 0 {
			w.t.Errorf("%s is %+v at the broker, want the form %d", group, got, want)
		}
	})
}

// expectError checks that an error contains a text. An empty text stands for no error.
func (w *world) expectError(err error, want string) {
	w.t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		w.t.Fatalf("got the error %v, want %q", err, want)
	}
}

func (w *world) expectWarnings(want int) {
	w.t.Helper()
	if got := strings.Count(w.output.String(), `"warn"`); got != want {
		w.t.Fatalf("%d warnings, want %d:\n%s", got, want, &w.output)
	}
}

func (w *world) expectCommits(want int) {
	w.t.Helper()
	w.do(func() {
		if w.commits != want {
			w.t.Errorf("the broker has got %d commits, want %d", w.commits, want)
		}
	})
}

func (w *world) expectNotes(want int) {
	w.t.Helper()
	w.do(func() {
		if len(w.notes) != want {
			w.t.Errorf("%d notes, want %d", len(w.notes), want)
		}
	})
}

// survives counts a step, and reports whether it comes before the crash.
//
// REQUIRES: mu held.
func (w *world) survives() bool {
	if w.crashIn == 0 {
		return false
	}
	w.crashIn--
	return true
}

type store struct{ *world }

func (store) IsActive() bool           { return true }
func (store) Retention() time.Duration { return retention }

func (s store) Groups() iter.Seq2[[]string, error] {
	var all []string
	s.do(func() { all = slices.AppendSeq(slices.Collect(maps.Keys(s.kcoord)), maps.Keys(s.notes)) })
	slices.Sort(all)
	return func(yield func([]string, error) bool) {
		for part := range slices.Chunk(slices.Compact(all), 100) {
			if !yield(part, nil) {
				return
			}
		}
	}
}

func (s store) Read(id string) (g Group, _ error) {
	s.do(func() {
		g = Group{Offsets: s.kcoord[id].Sorted(), Note: s.notes[id], Exists: s.kcoord[id] != nil, IsNew: !s.isOld[id], IsHeld: s.held[id]}
		g.Committed, g.IsConsumer, g.TopicIDs = s.committed, s.isConsumer[id], map[string][16]byte{"t": firstID}
	})
	return g, nil
}

func (s store) Committing() (all []Commit, _ error) {
	s.do(func() { all = slices.Clone(s.committing) })
	return all, nil
}

func (s store) Note(id string, note []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.survives() {
		return errCrashed
	}
	s.notes[id] = note
	if note == nil {
		delete(s.notes, id)
	}
	return nil
}

type brokers struct{ *world }

func (b brokers) Locate(_ context.Context, _ entity.Kind, ids []string) (all []kmsg.FindCoordinatorResponseCoordinator, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range ids {
		c := kmsg.FindCoordinatorResponseCoordinator{Key: id, NodeID: 1, ErrorCode: b.broker.Refusals[kmsg.FindCoordinator]}
		if strings.HasPrefix(id, "2") {
			c.NodeID = 2
		}
		all = append(all, c)
	}
	return all, nil
}

func (b brokers) Latest(context.Context, string) (commitlog.Commit, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.logReads++
	return b.latest, b.logErr
}

func (b brokers) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	b.mu.Lock()
	if latency := b.latency; latency > 0 && req.Key() == kmsg.OffsetCommit.Int16() {
		b.inFlight++
		b.mostInFlight = max(b.mostInFlight, b.inFlight)
		b.mu.Unlock()
		if err := wait.Sleep(ctx, latency); err != nil {
			return nil, err
		}
		b.mu.Lock()
		b.inFlight--
	}
	if b.hangs && node == 2 {
		b.mu.Unlock()
		<-ctx.Done()
		return nil, ctx.Err()
	}
	defer b.mu.Unlock()
	if !b.survives() {
		return nil, errCrashed
	}
	if req.Key() == b.lose.Int16() {
		b.lose, b.late = kmsg.Produce, req
		return nil, context.DeadlineExceeded
	}
	if req.Key() == b.unsent.Int16() {
		b.unsent = kmsg.Produce
		return nil, cluster.NotSent{Cause: errors.New("connection refused")}
	}
	resp, err := b.handle(req)
	if !b.survives() {
		return nil, errCrashed
	}
	return resp, err
}

// REQUIRES: mu held.
func (w *world) handle(req kmsg.Request) (kmsg.Response, error) {
	w.requests[kmsg.Key(req.Key())]++
	resp, err := w.broker.Request(context.Background(), req)
	if commit, isCommit := req.(*kmsg.OffsetCommitRequest); isCommit {
		w.commits++
		if commit.RetentionTimeMillis > 0 {
			w.ownRetentions++
		}
		resp.(*kmsg.OffsetCommitResponse).ThrottleMillis = int32(w.throttle.Milliseconds())
	}
	return resp, err
}
