package mirror

import (
	"bytes"
	"cmp"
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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/internal/commitlog"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/wait"
)

const retention = 4 * time.Hour

var (
	defaults   = Config{Enabled: true, Interval: time.Second, Rate: 250}
	errCrashed = errors.New("crashed")
	firstID    = [16]byte{1}
)

// offsets are the offsets of a group by partition. All belong to the topic "t".
type offsets map[int32]cluster.Offset

func (o offsets) sorted() []cluster.Offset {
	return slices.SortedFunc(maps.Values(o), cluster.ByPartition)
}

// world is kcoord's store and two brokers, in fake time. Broker 2 coordinates the groups that begin with "2".
type world struct {
	t *testing.T
	*Mirror
	stop func()

	mu           sync.Mutex
	kcoord, copy map[string]offsets
	notes        map[string][]byte
	isOld, held  map[string]bool
	members      map[string]string // at the broker: "classic", or the id of a member of a consumer group
	forms        map[string]form   // at the broker; the default is simple, or missing without a copy
	isConsumer   map[string]bool   // in kcoord
	committing   []Commit
	topicID      [16]byte // at the broker; kcoord knows firstID
	output       bytes.Buffer
	commits      int
	fetches      int
	committed    time.Time // of all offsets in kcoord

	crashIn   int                // the durable steps until a crash; negative: none
	refusals  map[kmsg.Key]int16 // error codes of the brokers
	hangs     bool               // broker 2 does not answer
	lose      kmsg.Key           // the next request of this API times out, and stays in late
	late      kmsg.Request
	unsent    kmsg.Key // the next request of this API gets no connection
	oldBroker bool     // it has neither topic ids in commits, nor consumer groups

	latest   commitlog.Commit // of each group in the broker's log
	logErr   error
	logReads int

	latency  time.Duration // of a commit
	throttle time.Duration // in the response to a commit

	inFlight, mostInFlight int // commits with a latency

	brokerRetention string // in minutes
	metadataLimit   string // empty: hidden
	ownRetentions   int    // commits that have requested one
}

func run(t *testing.T, name string, test func(w *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{
				t: t, kcoord: map[string]offsets{}, copy: map[string]offsets{}, notes: map[string][]byte{}, isOld: map[string]bool{},
				held: map[string]bool{}, members: map[string]string{}, refusals: map[kmsg.Key]int16{}, stop: func() {},
				forms: map[string]form{}, isConsumer: map[string]bool{}, topicID: firstID,
			}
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
func (w *world) put(side map[string]offsets, group string, values ...int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if side[group] == nil {
		side[group] = offsets{}
	}
	for i, v := range values {
		side[group][int32(i)] = (cluster.Offset{Topic: "t", Partition: int32(i), Offset: v, LeaderEpoch: 3, Metadata: "m"})
		if v < 0 {
			delete(side[group], int32(i))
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
		for _, o := range w.copy[group].sorted() {
			got = append(got, o.Offset)
		}
	})
	if status := w.Status(group); !slices.Equal(got, want) || status.Bypass != bypass {
		w.t.Fatalf("%s has %v at the broker, and %+v; want %v and bypass %q", group, got, status, want, bypass)
	}
}

func (w *world) expectForm(group string, want form) {
	w.t.Helper()
	w.do(func() {
		if got := w.formOf(group); got != want || w.members[group] != "" {
			w.t.Errorf("%s has the form %d and the member %q at the broker, want the form %d", group, got, w.members[group], want)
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
		g = Group{Offsets: s.kcoord[id].sorted(), Note: s.notes[id], Exists: s.kcoord[id] != nil, IsNew: !s.isOld[id], IsHeld: s.held[id]}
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
		c := kmsg.FindCoordinatorResponseCoordinator{Key: id, NodeID: 1, ErrorCode: b.refusals[kmsg.FindCoordinator]}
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
	resp := b.handle(req)
	if !b.survives() {
		return nil, errCrashed
	}
	return resp, nil
}

// REQUIRES: mu held.
func (w *world) handle(req kmsg.Request) kmsg.Response {
	refusal := w.refusals[kmsg.Key(req.Key())]
	switch r := req.(type) {
	case *kmsg.OffsetFetchRequest:
		w.fetches++
		return w.fetch(r)
	case *kmsg.OffsetCommitRequest:
		return w.write(r, refusal)
	case *kmsg.OffsetDeleteRequest:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				if refusal == 0 {
					delete(w.copy[r.Group], p.Partition)
				}
			}
		}
		if refusal == kerr.UnknownTopicOrPartition.Code { // Kafka reports this for each partition
			t := kmsg.OffsetDeleteResponseTopic{Topic: "t", Partitions: []kmsg.OffsetDeleteResponseTopicPartition{{ErrorCode: refusal}}}
			return &kmsg.OffsetDeleteResponse{Topics: []kmsg.OffsetDeleteResponseTopic{t}}
		}
		return &kmsg.OffsetDeleteResponse{ErrorCode: refusal}
	case *kmsg.DeleteGroupsRequest:
		if w.members[r.Groups[0]] != "" {
			refusal = kerr.NonEmptyGroup.Code
		} else if refusal == 0 {
			delete(w.copy, r.Groups[0])
			delete(w.forms, r.Groups[0])
		}
		return &kmsg.DeleteGroupsResponse{Groups: []kmsg.DeleteGroupsResponseGroup{{ErrorCode: refusal}}}
	case *kmsg.MetadataRequest:
		t := kmsg.MetadataResponseTopic{Topic: new("t"), TopicID: w.topicID, ErrorCode: refusal, Partitions: make([]kmsg.MetadataResponseTopicPartition, 2)}
		return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{t}}
	case *kmsg.DescribeConfigsRequest:
		setting := kmsg.DescribeConfigsResponseResourceConfig{Name: r.Resources[0].ConfigNames[0], Value: &w.brokerRetention}
		if setting.Name == metadataLimit {
			setting.Value = &w.metadataLimit
		}
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{{Configs: []kmsg.DescribeConfigsResponseResourceConfig{setting}}}}
	}
	return w.handleMembers(req)
}

func (w *world) formOf(group string) form {
	switch {
	case w.members[group] == "classic":
		return classic
	case w.members[group] != "":
		return consumer
	case w.copy[group] != nil:
		return cmp.Or(w.forms[group], simple)
	}
	return cmp.Or(w.forms[group], missing)
}

// REQUIRES: mu held.
func (w *world) handleMembers(req kmsg.Request) kmsg.Response {
	switch r := req.(type) {
	case *kmsg.DescribeGroupsRequest:
		resp := &kmsg.DescribeGroupsResponse{}
		for _, id := range r.Groups {
			g := kmsg.DescribeGroupsResponseGroup{Group: id, State: "Dead"}
			switch w.formOf(id) {
			case simple:
				g.State = "Empty"
			case classic:
				g.State, g.ProtocolType = "Empty", "consumer"
			default:
			}
			if w.members[id] == "classic" {
				g.State, g.Members = "Stable", make([]kmsg.DescribeGroupsResponseGroupMember, 1)
			}
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	case *kmsg.ConsumerGroupDescribeRequest:
		resp := &kmsg.ConsumerGroupDescribeResponse{}
		for _, id := range r.Groups {
			g := kmsg.ConsumerGroupDescribeResponseGroup{Group: id}
			switch {
			case w.oldBroker:
				g.ErrorCode = kerr.UnsupportedVersion.Code
			case w.formOf(id) != consumer:
				g.ErrorCode = kerr.GroupIDNotFound.Code
			case w.members[id] != "":
				g.Members = []kmsg.ConsumerGroupDescribeResponseGroupMember{{MemberID: w.members[id]}}
			}
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	case *kmsg.ConsumerGroupHeartbeatRequest:
		w.forms[r.Group], w.members[r.Group] = consumer, r.MemberID
		if r.MemberEpoch < 0 {
			delete(w.members, r.Group)
		}
		return &kmsg.ConsumerGroupHeartbeatResponse{}
	case *kmsg.JoinGroupRequest:
		if w.formOf(r.Group) == consumer && w.members[r.Group] == "" {
			w.forms[r.Group] = simple
		}
		return &kmsg.JoinGroupResponse{ErrorCode: kerr.MemberIDRequired.Code}
	case *kmsg.LeaveGroupRequest:
		return &kmsg.LeaveGroupResponse{}
	}
	panic(fmt.Sprintf("unexpected %T", req))
}

func (w *world) fetch(r *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	resp := &kmsg.OffsetFetchResponse{}
	if w.oldBroker {
		r.Version, resp.Topics = 7, []kmsg.OffsetFetchResponseTopic{{Topic: "t"}}
		for _, o := range w.copy[r.Group] {
			resp.Topics[0].Partitions = append(resp.Topics[0].Partitions,
				kmsg.OffsetFetchResponseTopicPartition{Partition: o.Partition, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: &o.Metadata})
		}
		return resp
	}
	for _, g := range r.Groups {
		t := kmsg.OffsetFetchResponseGroupTopic{Topic: "t"}
		for _, o := range w.copy[g.Group] {
			t.Partitions = append(t.Partitions,
				kmsg.OffsetFetchResponseGroupTopicPartition{Partition: o.Partition, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: &o.Metadata})
		}
		resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, Topics: []kmsg.OffsetFetchResponseGroupTopic{t}})
	}
	return resp
}

func (w *world) write(r *kmsg.OffsetCommitRequest, refusal int16) *kmsg.OffsetCommitResponse {
	w.commits++
	if len(r.Topics[0].Partitions) > 10_000 {
		refusal = kerr.InvalidCommitOffsetSize.Code
	}
	if r.RetentionTimeMillis > 0 {
		w.ownRetentions++
	}
	t := kmsg.OffsetCommitResponseTopic{Topic: "t"}
	if r.Version >= firstWithIDs && !w.oldBroker {
		t.Topic, t.TopicID = "", r.Topics[0].TopicID
		if t.TopicID != w.topicID {
			refusal = kerr.UnknownTopicID.Code
		}
	}
	for _, p := range r.Topics[0].Partitions {
		code := refusal
		switch {
		case w.members[r.Group] != "":
			code = kerr.UnknownMemberID.Code
		case code == kerr.OffsetMetadataTooLarge.Code && *p.Metadata == "", code == 0:
			code = 0
			if w.copy[r.Group] == nil {
				w.copy[r.Group] = offsets{}
			}
			w.copy[r.Group][p.Partition] = cluster.Offset{Topic: "t", Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: *p.Metadata}
		}
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
	}
	return &kmsg.OffsetCommitResponse{ThrottleMillis: int32(w.throttle.Milliseconds()), Topics: []kmsg.OffsetCommitResponseTopic{t}}
}
