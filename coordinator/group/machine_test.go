package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/storage"
)

// TestEvictOnlyDurable checks that a group stays in memory until its records are durable. Otherwise it could be loaded
// without them.
func TestEvictOnlyDurable(t *testing.T) {
	h := newHarness(t.Fatalf)
	h.open()
	m := h.Machine
	step := func(at storage.Offset, req Request) storage.Offset {
		var out output
		id, _ := req.Entity()
		m.Loaded(epoch, id, &out)
		m.Handle(epoch, machine.Input[Request]{Token: 1, Req: req}, &out)
		for _, r := range out.Records {
			m.Apply(at, &r)
			at++
		}
		return at
	}
	end := step(0, Commit{commitOf("a", 2)})
	end = step(end, Delete{Group: "a"})
	end = step(end, Commit{commitOf("b", 1)})
	later := epoch.Add(time.Second)
	for durable := range end {
		m.Evict(durable, later)
		if durable <= 3 && !m.Has("a") {
			t.Fatalf("a was evicted when %d records were durable", durable)
		}
	}
	m.Evict(end, later)
	if m.Has("a") || m.Has("b") || m.IdleSize() != 0 {
		t.Fatalf("a in memory: %v, b: %v, %d bytes", m.Has("a"), m.Has("b"), m.IdleSize())
	}
	if ids := m.ids(); len(ids) != 1 || len(slices.Collect(m.dir.All())) != 1 {
		t.Fatalf("a deleted group is still known: %v", ids)
	}
}

// TestTooLong sends strings that are too long for a record.
func TestTooLong(t *testing.T) {
	h := newHarness(t.Fatalf)
	h.open()
	long := string(make([]byte, 1<<15))
	join := func(change func(*Join)) int16 {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Group, r.ProtocolType, r.SessionTimeoutMillis = "g", "consumer", 10_000
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		j := Join{Client: Client{ID: "c", Host: "/127.0.0.1"}, JoinGroupRequest: r}
		change(&j)
		var code int16
		h.seen = func(_ string, resp Response) { code = resp.(*kmsg.JoinGroupResponse).ErrorCode }
		h.do("join", j)
		return code
	}
	for name, change := range map[string]func(*Join){
		"client":   func(j *Join) { j.Client.ID = long },
		"instance": func(j *Join) { j.InstanceID = &long },
		"type":     func(j *Join) { j.ProtocolType = long },
		"protocol": func(j *Join) { j.Protocols[0].Name = long },
	} {
		if c := join(change); c != unknownServerError {
			t.Errorf("%s: %d", name, c)
		}
	}
	if c := join(func(j *Join) { j.JoinGroupRequest.Group = long }); c != invalidGroupID {
		t.Errorf("group: %d", c)
	}
	h.seen = nil
	c := commitOf(long, 1)
	h.do("commit", Commit{c})
	c = commitOf("g", 1)
	c.Topics[0].Topic = long
	h.do("commit", Commit{c})
	for _, r := range h.Log {
		if r.Kind != state.KindGroup || r.Group != "g" {
			t.Errorf("written: %+v", r)
		}
	}
}

// TestLargestAssignment uses the largest assignment that Kafka 4.4.0 accepts for this group, client and member, and one
// that is a byte longer.
func TestLargestAssignment(t *testing.T) {
	for size, want := range map[int]int16{1_048_337: none, 1_048_338: unknownServerError} {
		h := newHarness(t.Fatalf)
		h.open()
		var answer Response
		h.seen = func(_ string, resp Response) { answer = resp }
		r := kmsg.NewPtrJoinGroupRequest()
		r.Group, r.ProtocolType, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = "s21345-0001", "consumer", 30_000, 30_000
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte("m")}}
		h.do("join", Join{Client: Client{ID: "attack", Host: "/127.0.0.1"}, JoinGroupRequest: r})
		h.Advance(0)
		joined := answer.(*kmsg.JoinGroupResponse)
		s := kmsg.NewPtrSyncGroupRequest()
		s.Group, s.Generation, s.MemberID = r.Group, joined.Generation, joined.MemberID
		s.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: make([]byte, size)}}
		h.do("sync", Sync{s})
		if code := answer.(*kmsg.SyncGroupResponse).ErrorCode; code != want {
			t.Errorf("%d bytes: code %d, not %d", size, code, want)
		}
	}
}

func commitOf(group string, partitions int32) *kmsg.OffsetCommitRequest {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Group, r.Generation, r.RetentionTimeMillis = group, -1, -1
	t := kmsg.OffsetCommitRequestTopic{Topic: "t"}
	for p := range partitions {
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: 1, LeaderEpoch: -1})
	}
	r.Topics = append(r.Topics, t)
	return r
}

// served is a Machine without a log, for benchmarks.
type served struct {
	m   *Machine
	out output
	end storage.Offset
	now time.Time
}

func serve() *served {
	h := newHarness(func(f string, a ...any) { panic(fmt.Sprintf(f, a...)) })
	return &served{m: New(h.cfg, Env{Rand: &h.rand}), now: epoch}
}

func (s *served) do(req Request) Response {
	id, _ := s.m.Touches(req)
	if !s.m.Has(id) {
		s.m.Loaded(s.now, id, &s.out)
	}
	s.m.Handle(s.now, machine.Input[Request]{Token: 1, Req: req}, &s.out)
	for i := range s.out.Records {
		s.m.Apply(s.end, &s.out.Records[i])
		s.end++
	}
	var resp Response
	if len(s.out.Replies) > 0 {
		resp = s.out.Replies[0].Resp
	}
	s.out.Reset()
	return resp
}

func BenchmarkCommit(b *testing.B) {
	s := serve()
	req := Request(Commit{commitOf("g", 10)})
	b.ReportAllocs()
	for b.Loop() {
		s.do(req)
	}
}

func BenchmarkFetch(b *testing.B) {
	s := serve()
	s.do(Commit{commitOf("g", 10)})
	topics := []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}}}
	req := Request(Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: "g", Topics: topics}, Memory: &FetchMemory{}})
	b.ReportAllocs()
	for b.Loop() {
		s.do(req)
	}
}

// BenchmarkHeartbeat uses ten thousand groups with one member each.
func BenchmarkHeartbeat(b *testing.B) {
	s := serve()
	reqs := make([]Request, 10_000)
	for i := range reqs {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Group, r.ProtocolType, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = fmt.Sprint("group-", i), "consumer", 10_000, 10_000
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		s.do(Join{Client: Client{ID: "c"}, JoinGroupRequest: r})
		h := kmsg.NewPtrHeartbeatRequest()
		h.Group, h.Generation = r.Group, 1
		reqs[i] = Heartbeat{h}
	}
	for i := range reqs {
		s.m.Fire(s.now, &s.out)
		h := reqs[i].(Heartbeat)
		h.MemberID = s.out.Replies[0].Resp.(*kmsg.JoinGroupResponse).MemberID
		s.out.Reset()
		r := kmsg.NewPtrSyncGroupRequest()
		r.Group, r.MemberID, r.Generation = h.Group, h.MemberID, 1
		s.do(Sync{r})
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		s.now = s.now.Add(100 * time.Microsecond)
		if resp := s.do(reqs[i%len(reqs)]).(*kmsg.HeartbeatResponse); resp.ErrorCode != 0 {
			b.Fatal(resp.ErrorCode)
		}
		for at, _ := s.m.NextTimer(); !at.After(s.now); at, _ = s.m.NextTimer() {
			s.m.Fire(s.now, &s.out)
			s.out.Reset()
		}
	}
}

// TestFetchAllAllocates limits the allocations of a request for all offsets of a group.
func TestFetchAllAllocates(t *testing.T) {
	h := newHarness(t.Fatalf)
	h.open()
	var out output
	h.Machine.Loaded(epoch, "g", &out)
	h.Machine.Handle(epoch, machine.Input[Request]{Token: 1, Req: Commit{commitOf("g", 500)}}, &out)
	for at := range out.Records {
		h.Machine.Apply(storage.Offset(at), &out.Records[at])
	}
	g := h.Machine.hard.Group("g")
	r := Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: "g"}}
	if n := testing.AllocsPerRun(10, func() { new(FetchMemory).all(g, r) }); n > 10 {
		t.Errorf("%.0f allocations for 500 offsets", n)
	}
	var again FetchMemory
	if n := testing.AllocsPerRun(10, func() { again.all(g, r); again.Reset(500) }); n > 8 {
		t.Errorf("%.0f allocations for 500 offsets in memory that was used before", n)
	}
}
