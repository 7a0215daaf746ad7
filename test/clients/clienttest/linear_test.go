package clienttest

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/testseed"
)

const (
	registers   = 3 // partitions that are committed and fetched together
	connections = 4 // connections for each group
)

// TestCommitsAreLinearizable commits and fetches offsets on raw connections while kcoord is killed repeatedly. There
// must be an order of all requests that explains every response. In this order each request takes effect between its
// start and its response.
func TestCommitsAreLinearizable(t *testing.T) {
	t.Parallel()
	const between = 400 // responses between two kills
	k := start(t)
	k.topic(topic, registers, 1)
	h := &history{began: time.Now()}
	h.life.Store(&lifetime{})
	seed := testseed.Of(t)

	groups := []kmsg.OffsetCommitRequest{withoutMember("simple-1"), withoutMember("simple-2"), asMember(t, k, "joined")}
	stop := make(chan struct{})
	var all sync.WaitGroup
	for i := range len(groups) * connections {
		r := &committer{
			t: t, k: k, h: h, id: i, group: i % len(groups), who: groups[i%len(groups)],
			rand: rand.New(rand.NewPCG(seed, uint64(i))), stop: stop,
		}
		all.Go(r.run)
	}
	for range killsOf(20) {
		at := h.answers.Load()
		rig.Retry(t, "commits are answered", func() error {
			if h.answers.Load() < at+between {
				return errNotYet
			}
			return nil
		})
		k.kill()
		h.endLifetime()
		k.Start()
	}
	close(stop)
	all.Wait()
	h.endLifetime()
	if t.Failed() {
		return
	}
	h.check(t)
}

// history records the operations of all connections for porcupine.
type history struct {
	began   time.Time
	answers atomic.Int64
	life    atomic.Pointer[lifetime]

	mu         sync.Mutex
	operations []porcupine.Operation
	open       []unknown
}

// lifetime is the time from a start of kcoord to its kill. A request without a response can only take effect before the
// end of this time. This limits porcupine's search.
type lifetime struct{ end int64 }

// unknown is a commit without a response.
type unknown struct {
	op   porcupine.Operation
	life *lifetime
}

func (h *history) now() int64 { return int64(time.Since(h.began)) }

func (h *history) endLifetime() {
	l := h.life.Swap(&lifetime{})
	l.end = h.now() // needs no lock: it is read only after all connections have ended
}

func (h *history) add(op porcupine.Operation, cut *lifetime) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if cut != nil {
		h.open = append(h.open, unknown{op, cut})
		return
	}
	h.answers.Add(1)
	h.operations = append(h.operations, op)
}

// value is a committed offset with its leader epoch and metadata. The zero value means that no offset is committed.
type value struct {
	offset   int64
	epoch    int32
	metadata string
}

type values [registers]value

// input describes a request: a fetch or a commit. A commit changes only the partitions whose value here is not zero.
type input struct {
	group  int
	commit bool
	to     values
}

// output is the result of a fetch or a commit.
type output struct {
	unknown bool
	fetched values
}

// offsets models each partition as a register. Several registers are written and read together.
var offsets = porcupine.NondeterministicModel{
	Init: func() []any { return []any{values{}} },
	Partition: func(h []porcupine.Operation) [][]porcupine.Operation {
		var groups [][]porcupine.Operation
		for _, op := range h {
			g := op.Input.(input).group
			for len(groups) <= g {
				groups = append(groups, nil)
			}
			groups[g] = append(groups[g], op)
		}
		return groups
	},
	Step: func(state, in, out any) []any {
		is, i, o := state.(values), in.(input), out.(output)
		if !i.commit {
			if o.fetched == is {
				return []any{is}
			}
			return nil
		}
		becomes := is
		for p, v := range i.to {
			if v != (value{}) {
				becomes[p] = v
			}
		}
		if o.unknown {
			return []any{becomes, is}
		}
		return []any{becomes}
	},
	DescribeOperation: func(in, out any) string {
		if i := in.(input); i.commit {
			return fmt.Sprintf("commit %v (unknown: %t)", i.to, out.(output).unknown)
		}
		return fmt.Sprintf("fetch: %v", out.(output).fetched)
	},
}

func (h *history) check(t *testing.T) {
	for _, u := range h.open {
		u.op.Return = u.life.end
		h.operations = append(h.operations, u.op)
	}
	if len(h.open) == 0 {
		t.Error("every commit got a response, so the test did not cover lost responses")
	}
	model := offsets.ToModel()
	t.Logf("%d operations, %d of them without a response", len(h.operations), len(h.open))
	if porcupine.CheckOperations(model, h.operations) { // no time limit: a slow search is no violation
		return
	}
	t.Error("no order of the requests explains the responses")
	_, info := porcupine.CheckOperationsVerbose(model, h.operations, waitLimit)
	if path := t.ArtifactDir() + "/history.html"; porcupine.VisualizePath(model, info, path) == nil {
		t.Logf("history (kept by go test -artifacts): %s", path)
	}
}

// committer commits and fetches the offsets of one group, on a connection of its own.
type committer struct {
	t     *testing.T
	k     *child
	h     *history
	id    int
	group int
	who   kmsg.OffsetCommitRequest
	rand  *rand.Rand
	stop  chan struct{}
	conn  *rawclient.Conn
	count int64
}

func (r *committer) run() {
	defer r.disconnect()
	for r.connect() && !r.stopped() && !r.t.Failed() {
		// Many commits without a fetch between them would slow down porcupine's search.
		r.commit()
		if r.rand.IntN(2) == 0 && r.connect() {
			r.commit()
		}
		if r.connect() {
			r.fetch()
		}
	}
}

func (r *committer) stopped() bool {
	select {
	case <-r.stop:
		return true
	default:
		return false
	}
}

func (r *committer) disconnect() {
	if r.conn != nil {
		r.conn.Close()
	}
}

func (r *committer) connect() bool {
	for r.conn == nil {
		r.conn, _ = rawclient.Dial(r.k.address) // kcoord may not be running
		if r.conn == nil && (r.stopped() || !pause(r.t.Context())) {
			return false
		}
	}
	return true
}

// ask sends a request and returns the response, or nil if there is none.
func (r *committer) ask(req kmsg.Request) kmsg.Response {
	resp, err := rawclient.Do(r.conn, req, req.ResponseKind())
	if err != nil {
		r.disconnect()
		r.conn = nil
		return nil
	}
	return resp
}

// commit sets some of the registers to unique values.
func (r *committer) commit() {
	r.count++
	in := input{group: r.group, commit: true}
	req := r.who
	rt := kmsg.OffsetCommitRequestTopic{Topic: topic}
	for _, chosen := range r.rand.Perm(registers)[:1+r.rand.IntN(registers)] {
		v := value{r.count*1000 + int64(r.id), int32(r.count), fmt.Sprintf("%d of %d", r.count, r.id)}
		in.to[chosen] = v
		rt.Partitions = append(rt.Partitions, kmsg.OffsetCommitRequestTopicPartition{
			Partition: int32(chosen), Offset: v.offset, LeaderEpoch: v.epoch, Metadata: &in.to[chosen].metadata,
		})
	}
	req.Topics = append(req.Topics, rt)
	op := porcupine.Operation{ClientId: r.id, Input: in, Call: r.h.now(), Output: output{}}
	l := r.h.life.Load()
	resp := r.ask(&req)
	op.Return = r.h.now()
	if resp == nil || r.mustRetry(resp.(*kmsg.OffsetCommitResponse)) {
		op.Output = output{unknown: true}
		r.h.add(op, l)
		return
	}
	r.h.add(op, nil)
}

// mustRetry reports whether the response asks to retry the commit. The commit may still have happened.
func (r *committer) mustRetry(resp *kmsg.OffsetCommitResponse) bool {
	away := false
	for _, p := range resp.Topics[0].Partitions {
		err := kerr.ErrorForCode(p.ErrorCode)
		if err != nil && !kerr.IsRetriable(err) {
			r.t.Errorf("a commit was refused: %v", err)
		}
		away = away || err != nil
	}
	return away
}

// fetch sends an OffsetFetch and adds it to the history. It leaves out a request if there is no response, or if the
// response is a retriable error.
func (r *committer) fetch() {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version, req.Group = 5, r.who.Group
	rt := kmsg.OffsetFetchRequestTopic{Topic: topic}
	for p := range int32(registers) {
		rt.Partitions = append(rt.Partitions, p)
	}
	req.Topics = append(req.Topics, rt)
	op := porcupine.Operation{ClientId: r.id, Input: input{group: r.group}, Call: r.h.now()}
	answer := r.ask(req)
	if answer == nil {
		return
	}
	op.Return = r.h.now()
	resp := answer.(*kmsg.OffsetFetchResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		if !kerr.IsRetriable(err) {
			r.t.Errorf("a fetch was refused: %v", err)
		}
		return
	}
	var out output
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode != 0 {
			r.t.Errorf("a partition could not be fetched: %v", kerr.ErrorForCode(p.ErrorCode))
		}
		if p.Offset >= 0 {
			out.fetched[p.Partition] = value{p.Offset, p.LeaderEpoch, *p.Metadata}
		}
	}
	op.Output = out
	r.h.add(op, nil)
}

// withoutMember returns a commit request without a member id.
func withoutMember(group string) kmsg.OffsetCommitRequest {
	req := kmsg.NewOffsetCommitRequest()
	req.Version, req.Group, req.Generation = 8, group, -1
	return req
}

// asMember joins a group as its only member and returns a commit request with its member id. The member stays in the
// group while kcoord is killed.
func asMember(t *testing.T, k *child, group string) kmsg.OffsetCommitRequest {
	t.Helper()
	join := kmsg.NewPtrJoinGroupRequest()
	join.Version, join.Group, join.ProtocolType = 3, group, "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 600_000, 600_000
	join.Protocols = append(join.Protocols, kmsg.JoinGroupRequestProtocol{Name: "range"})
	joined, err := rig.Ask[*kmsg.JoinGroupResponse](k.Address, join)
	must(t, err)
	must(t, kerr.ErrorForCode(joined.ErrorCode))
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Version, sync.Group, sync.Generation, sync.MemberID = 3, group, joined.Generation, joined.MemberID
	sync.GroupAssignment = append(sync.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: joined.MemberID})
	synced, err := rig.Ask[*kmsg.SyncGroupResponse](k.Address, sync)
	must(t, err)
	must(t, kerr.ErrorForCode(synced.ErrorCode))
	req := withoutMember(group)
	req.Generation, req.MemberID = joined.Generation, joined.MemberID
	return req
}
