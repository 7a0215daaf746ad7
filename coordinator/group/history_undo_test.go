package group

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestUndoNeverGuesses lets an application, restarts and one accident happen to a group. Undo must return exactly to the
// offsets before the accident, or refuse and list the accident.
func TestUndoNeverGuesses(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { playStory(t.Fatalf, rapid.Uint64().Draw(t, "seed"), false) })
}

func TestUndoSeldomRefuses(t *testing.T) {
	const runs = 1000
	refusals := map[string]int{}
	total := 0
	for seed := range uint64(runs) {
		if s := playStory(t.Fatalf, seed, false); s.wasRefused {
			refusals[s.accident]++
			total++
		}
	}
	t.Logf("refusals in %d runs: %v", runs, refusals)
	if total >= runs/20 {
		t.Errorf("undo has refused in %d of %d runs", total, runs)
	}
}

// TestUndoListsSubtleAccidents has many fixed seeds, because only a few combinations of tool and application are hard.
func TestUndoListsSubtleAccidents(t *testing.T) {
	runs, missed := slow.Pick[uint64](300, 1000), uint64(0)
	for seed := range runs {
		if playStory(t.Errorf, seed, true).wasMissed {
			missed++
		}
	}
	t.Logf("the undo has missed %d of %d accidents, all next to a restart", missed, runs)
	if missed > runs/100 {
		t.Error("that is more than one in a hundred")
	}
}

// TestUndoListsAccidentAfterSingleCommit has stories in which the consumer reconnects, commits once, and stops. Then a tool with
// the same client id makes a small step. The undo must list both commits.
func TestUndoListsAccidentAfterSingleCommit(t *testing.T) {
	for _, seed := range []uint64{2128, 2553, 2838} {
		if s := playStory(t.Errorf, seed, true); s.wasMissed || !s.wasRefused {
			t.Errorf("seed %d: the undo has not listed the accident", seed)
		}
	}
}

// TestAccidentsDirectlyAfterRestart has each accident as the first change that a machine sees.
func TestAccidentsDirectlyAfterRestart(t *testing.T) {
	for seed := range slow.Pick[uint64](200, 2000) {
		s := beginStory(t.Errorf, seed, seed%4 == 0)
		s.restart()
		s.haveAccident()
		s.check()
		if found := s.mistakes(); !s.isSubtle && s.isProvable() && len(found) != 1 {
			s.fail("the accident has led to %d mistakes", len(found))
		}
	}
}

// story is the life of the group g, which reads the topic t.
type story struct {
	*rand.Rand
	h    *harness
	fail func(string, ...any)
	told []string

	// The application.
	style            string // members, transactions, assign or tasks
	naming           string // fixed, default, fresh or admin
	interval         time.Duration
	pace             int64 // records in a partition and interval, on average
	tasks            []*task
	runs, generation int32
	positions, ends  []int64 // of each partition

	// isSubtle means that a tool moves the offsets by less than an ordinary commit, and an intended reset may come earlier.
	isSubtle bool

	connections uint64
	starts      []int64 // of the logs
	startsMoved time.Time
	accident    string
	before      map[int32]int64 // the offsets that the accident has changed
	others      map[int32]int64 // those of the other partitions at that time
	wasRefused  bool

	// An undo may miss a small forward reset without a tool's client id, if kcoord restarts between the application's
	// commits before and after it. blindStart is then the time of the first such restart.
	restartedAt time.Time // the first one since the application has committed, or zero
	mayBeMissed bool
	blindStart  time.Time
	wasMissed   bool
}

// task is a consumer of the application. Task i reads the partitions p with p%len(tasks) == i.
type task struct {
	client, member string
	connection     uint64
}

func pick[T any](s *story, from ...T) T { return from[s.IntN(len(from))] }

func newStory(fail func(string, ...any), seed uint64) *story {
	s := &story{Rand: rand.New(rand.NewPCG(seed, 0))}
	s.fail = func(format string, args ...any) {
		fail("seed %d: %s\n%s", seed, fmt.Sprintf(format, args...), strings.Join(s.told, "\n"))
	}
	s.h = newHarness(s.fail)
	s.h.cfg.History, s.h.cfg.LegacyTxnCommit = true, AllowLegacy
	s.h.open()
	return s
}

func playStory(fail func(string, ...any), seed uint64, isSubtle bool) *story {
	s := beginStory(fail, seed, isSubtle)
	s.haveAccident()
	s.check()
	return s
}

// beginStory plays the time before the accident.
func beginStory(fail func(string, ...any), seed uint64, isSubtle bool) *story {
	s := newStory(fail, seed)
	s.isSubtle = isSubtle
	s.style, s.naming = pick(s, "members", "transactions", "assign", "tasks"), pick(s, "fixed", "default", "fresh")
	if s.style == "tasks" && s.IntN(3) == 0 {
		s.naming = "admin"
	}
	s.interval, s.pace = pick(s, 100*time.Millisecond, 5*time.Second, time.Minute), pick[int64](s, 3, 50, 5000)
	partitions := 1 + s.IntN(4)
	s.positions, s.ends, s.starts = make([]int64, partitions), make([]int64, partitions), make([]int64, partitions)
	s.tasks = make([]*task, 1)
	if s.style != "assign" {
		s.tasks = make([]*task, 1+s.IntN(partitions))
	}
	s.tell("%d %s with %s client ids commit %d records every %s", len(s.tasks), s.style, s.naming, s.pace, s.interval)

	s.run(5 + s.IntN(10))
	if isSubtle && s.IntN(2) == 0 {
		s.tell("an operator skips the backlog, or replays the log, on purpose")
		s.pause()
		s.ask(SetOffsets{Group: "g", By: history.Actor{User: "alice"}, Changes: []OffsetChange{{Topic: "t", Expected: s.stored(0), New: pick(s, s.ends[0], 0)}}})
		s.run(2 + s.IntN(10))
		s.wait(3 * time.Hour)
	}
	for range s.IntN(3) {
		s.pause()
		s.run(1 + s.IntN(12))
	}
	s.pause()
	return s
}

func (s *story) tell(format string, args ...any) {
	s.told = append(s.told, fmt.Sprintf(format, args...))
}

// wait lets time pass, in which records arrive. Sometimes kcoord restarts, or evicts the group, or the tasks reconnect.
func (s *story) wait(d time.Duration) {
	s.advance(d)
	for p := range s.ends {
		s.ends[p] += max(int64(float64(s.pace)*float64(d)/float64(s.interval)*(0.5+s.Float64())), 1)
	}
	switch e := s.h.Machine.dir.Find("g"); s.IntN(16) {
	case 0:
		s.restart()
	case 1:
		if e != nil && e.InMemory && e.idle() {
			s.tell("kcoord evicts the group")
			s.h.Machine.Unload("g")
		}
	case 2:
		if s.isSubtle { // these accidents look most like a reconnect
			s.reconnect()
		}
	}
	s.h.Take()
}

// advance lets time pass, and takes a sample when a new minute begins.
func (s *story) advance(d time.Duration) {
	toNextMinute := s.h.Now.Truncate(time.Minute).Add(time.Minute).Sub(s.h.Now)
	if d >= toNextMinute {
		s.h.Advance(toNextMinute)
		s.h.Need("g")
		if changes, _ := s.h.Machine.Sample("g", nil); len(changes) > 0 {
			s.h.samples = append(s.h.samples, history.Event{At: s.h.Now, Kind: history.Progress, Changes: changes})
		}
		d -= toNextMinute
	}
	s.h.Advance(d)
}

func (s *story) restart() {
	s.tell("kcoord restarts")
	s.restartedAt = cmp.Or(s.restartedAt, s.h.Now)
	s.h.open()
	s.reconnect()
}

// noteBlindStart is called when the application has committed, and at the end.
func (s *story) noteBlindStart() {
	if s.mayBeMissed {
		s.blindStart = s.restartedAt
	}
	s.mayBeMissed, s.restartedAt = false, time.Time{}
}

func (s *story) reconnect() {
	for _, t := range s.tasks {
		if t != nil {
			t.connection = s.connect()
		}
	}
}

func (s *story) pause() { s.wait(pick(s, s.interval, 3*s.interval, 10*time.Minute, 3*time.Hour)) }

func (s *story) connect() uint64 {
	s.connections++
	return s.connections
}

func (s *story) ask(req Request) (resp Response) {
	s.h.seen = func(_ string, r Response) { resp = r }
	s.h.do("client", req)
	return resp
}

func (s *story) stored(p int32) int64 {
	s.h.Need("g")
	return committedOffset(s.h.Machine.hard.Group("g"), &state.Record{Topic: "t", Partition: p}).Offset
}

// join makes the tasks the members of the group.
func (s *story) join(tasks ...*task) {
	send := func(t *task) {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = "g", t.member, "consumer", 1_800_000, 60_000
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		s.h.do(t.client, Join{JoinGroupRequest: r})
	}
	for i, t := range tasks {
		s.h.seen = func(_ string, resp Response) {
			if j, is := resp.(*kmsg.JoinGroupResponse); is {
				s.generation = j.Generation
				if !slices.ContainsFunc(tasks[:i], func(t *task) bool { return t.member == j.MemberID }) {
					t.member = j.MemberID
				}
			}
		}
		send(t)
		for _, earlier := range tasks[:i] {
			send(earlier)
		}
		s.h.Advance(0)
	}
	for _, t := range tasks {
		s.ask(Sync{&kmsg.SyncGroupRequest{Group: "g", MemberID: t.member, Generation: s.generation}})
	}
}

func (s *story) leave(tasks ...*task) {
	r := &kmsg.LeaveGroupRequest{Version: 3, Group: "g"}
	for _, t := range tasks {
		r.Members = append(r.Members, kmsg.LeaveGroupRequestMember{MemberID: t.member})
	}
	s.ask(Leave{r})
}

func (s *story) commit(t *task, offsets map[int32]int64, inTransaction bool) {
	s.tell("%s/%d commits %v", t.client, t.connection&^history.HasFetched, offsets)
	by, generation := history.Actor{ClientID: t.client, Host: "/app"}, s.generation
	if t.member == "" {
		generation = -1
	}
	if !slices.Contains(s.tasks, t) {
		by.Host = "/laptop"
	}
	plain, txn := commitOf("g", 0), kmsg.TxnOffsetCommitRequestTopic{Topic: "t"}
	plain.MemberID, plain.Generation = t.member, generation
	for _, p := range slices.Sorted(maps.Keys(offsets)) {
		plain.Topics[0].Partitions = append(plain.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: offsets[p]})
		txn.Partitions = append(txn.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: p, Offset: offsets[p]})
	}
	if inTransaction {
		producer := int64(slices.Index(s.tasks, t))
		s.ask(TxnCommit{By: by, HasMember: true, TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
			TransactionalID: "tx", Group: "g", ProducerID: producer, MemberID: t.member, Generation: generation, Topics: []kmsg.TxnOffsetCommitRequestTopic{txn},
		}})
		s.ask(Marker{Producer: producer, Commit: true, TransactionalID: "tx"})
	} else {
		s.ask(&CommitBy{Commit{plain}, NewSender(by, t.connection)})
	}
	for p, offset := range offsets {
		if got := s.stored(p); got != offset {
			s.fail("partition %d is at %d after the commit", p, got)
		}
	}
}

// run starts the application, lets it commit, and stops it. It reads up to 20 times as fast as records arrive.
func (s *story) run(rounds int, before ...func(round int)) {
	s.runs++
	for i := range s.tasks {
		s.tasks[i] = &task{connection: s.connect() | history.HasFetched, client: map[string]string{
			"fixed": fmt.Sprint("app-", i), "default": "rdkafka", "fresh": fmt.Sprint("app-", s.runs, "-", i), "admin": "adminclient-1",
		}[s.naming]}
	}
	if s.style == "members" || s.style == "transactions" {
		s.join(s.tasks...)
		defer s.leave(s.tasks...)
	}
	for p := range s.positions {
		if s.positions[p] = s.stored(int32(p)); s.positions[p] < s.starts[p] && s.runs > 1 {
			s.positions[p] = s.ends[p] // auto.offset.reset=latest
		}
	}
	for round := range rounds {
		s.wait(s.interval)
		for _, f := range before {
			f(round)
		}
		for i, t := range s.tasks {
			offsets := map[int32]int64{}
			for p := i; p < len(s.positions); p += len(s.tasks) {
				s.positions[p] = min(max(s.positions[p], 0)+20*s.pace, s.ends[p])
				offsets[int32(p)] = s.positions[p]
			}
			s.h.Advance(time.Millisecond)
			s.commit(t, offsets, s.style == "transactions")
		}
		s.noteBlindStart()
	}
}

// haveAccident changes some partitions. Afterwards the application may run again, but never makes up for a rewind.
func (s *story) haveAccident() {
	s.accident = pick(s, "command", "admin tool", "unknown tool", "joining tool", "deletion", "auto.offset.reset", "seek back")
	if s.isSubtle {
		s.accident = pick(s, "command", "admin tool", "unknown tool", "joining tool")
	}
	isBack := s.accident == "seek back" || s.accident != "auto.offset.reset" && s.IntN(3) == 0
	to := map[int32]int64{}
	s.before = map[int32]int64{}
	for _, p := range s.Perm(len(s.ends))[:1+s.IntN(len(s.ends))] {
		s.before[int32(p)] = s.stored(int32(p))
		s.ends[p] += 1000 * s.pace // the backlog that makes an operator act
		to[int32(p)] = s.ends[p]
		if isBack {
			to[int32(p)] = 0
		}
		if s.isSubtle {
			to[int32(p)] = s.before[int32(p)] + map[bool]int64{false: 1, true: -1}[isBack]*(1+s.Int64N(s.pace))
		}
	}
	s.noteOthers()
	s.mayBeMissed = s.isSubtle && !isBack && (s.accident == "unknown tool" || s.accident == "joining tool")
	s.tell("the accident: %s", s.accident)
	switch s.accident {
	case "command":
		r := SetOffsets{Group: "g", By: history.Actor{User: "bob"}}
		for p, offset := range to {
			r.Changes = append(r.Changes, OffsetChange{Topic: "t", Partition: p, Expected: s.before[p], New: offset})
		}
		s.ask(r)
	case "deletion":
		maps.Copy(s.before, s.others)
		clear(s.others)
		s.ask(Delete{Group: "g"})
		isBack = false
	case "auto.offset.reset":
		for p, end := range to {
			s.starts[p] = (s.before[p] + end) / 2
		}
		s.run(1 + s.IntN(12))
	case "seek back":
		s.seekBack()
	default:
		s.useTool(to)
	}
	if !isBack && s.IntN(2) == 0 {
		s.pause()
		s.run(1 + s.IntN(12))
	}
}

func (s *story) noteOthers() {
	s.others = map[int32]int64{}
	for p := range int32(len(s.ends)) {
		if _, has := s.before[p]; !has {
			s.others[p] = s.stored(p)
		}
	}
}

func (s *story) useTool(to map[int32]int64) {
	t := &task{connection: s.connect(), client: map[string]string{
		"admin tool": pick(s, "adminclient-1", "rpk"), "unknown tool": pick(s, "script", "rdkafka"), "joining tool": pick(s, "kafkactl-bob", "sarama"),
	}[s.accident]}
	if s.accident == "joining tool" {
		s.join(t)
		defer s.leave(t)
	}
	if s.IntN(2) == 0 {
		s.commit(t, to, false)
		return
	}
	for _, p := range slices.Sorted(maps.Keys(to)) {
		s.h.Advance(20 * time.Millisecond)
		s.commit(t, map[int32]int64{p: to[p]}, false)
	}
}

// seekBack lets the running application go back to the start.
func (s *story) seekBack() {
	rounds := 2 + s.IntN(5)
	s.run(rounds, func(round int) {
		if round < rounds-1 {
			return
		}
		s.noteOthers()
		for p := range s.before {
			s.before[p], s.positions[p], s.ends[p] = s.stored(p), 0, 0
		}
	})
}

func (s *story) storedEvents() (events []history.Event) {
	index := map[string]int{}
	for _, r := range s.h.Log {
		e, ok := history.DecodeEvent(r.Value)
		if i, has := index[string(r.Key)]; has {
			events[i] = e
		} else if ok && history.IsKey(r.Key) {
			index[string(r.Key)], events = len(events), append(events, e)
		}
	}
	return events
}

// events returns the group's history as an undo sees it.
func (s *story) events() []history.Event {
	events := s.storedEvents()
	for _, e := range events { // as the admin API does just after each commit
		for _, c := range e.Changes {
			if !e.IsCommit || int(c.Partition) >= len(s.starts) || s.startsMoved.Sub(e.At) >= history.RecentCommit {
				continue
			}
			if start := s.starts[c.Partition]; 0 <= c.Before.Offset && c.Before.Offset < start && start < c.After.Offset {
				events = append(events, history.Event{At: e.At, Kind: history.Committed, Starts: []history.LogStart{{Topic: "t", Partition: c.Partition, Commit: e.At, Offset: start}}})
			}
		}
	}
	s.h.Need("g")
	current, _ := s.h.Machine.Sample("g", nil)
	return restore.Judge(events, history.Event{At: s.h.Now, Changes: current}, func([]string) map[restore.Partition]history.Position {
		starts := map[restore.Partition]history.Position{}
		for p, start := range s.starts {
			starts[restore.Partition{Topic: "t", Number: int32(p)}] = history.Position{Offset: start}
		}
		return starts
	})
}

func (s *story) current() map[restore.Partition]int64 {
	current := map[restore.Partition]int64{}
	for p := range int32(len(s.ends)) {
		if offset := s.stored(p); offset >= 0 {
			current[restore.Partition{Topic: "t", Number: p}] = offset
		}
	}
	return current
}

func (s *story) check() {
	s.noteBlindStart()
	events, current := s.events(), s.current()
	for _, e := range events {
		if len(e.Changes) > 0 {
			s.tell("event %d by %s, doubt %d: %d partitions, the first from %d to %d", e.Kind, e.By.ClientID, e.Doubt, len(e.Changes), e.Changes[0].Before.Offset, e.Changes[0].After.Offset)
		}
	}
	offsetsOf := func(r restore.Result) map[int32]int64 {
		got := map[int32]int64{}
		for p, t := range r.Targets {
			got[p.Number] = t.Offset
		}
		return got
	}
	isExact := func(r restore.Result) bool { // the accident's request may have had other partitions, too
		got := offsetsOf(r)
		maps.DeleteFunc(got, func(p int32, offset int64) bool { was, has := s.others[p]; return has && was == offset })
		return maps.Equal(got, s.before)
	}
	r := restore.Undo(events, current)
	s.wasRefused = r.Candidates != nil
	switch {
	case isExact(r), slices.ContainsFunc(r.Candidates, func(e history.Event) bool { return isExact(restore.UndoAt(events, e.At, current)) }):
	case !s.blindStart.IsZero():
		s.wasMissed = true
		s.checkRestoreToStart()
	default:
		s.fail("undo returns to %v and lists %d changes, but the offsets were %v", offsetsOf(r), len(r.Candidates), s.before)
	}
}

// checkRestoreToStart follows the advice that an undo gives after a start.
func (s *story) checkRestoreToStart() {
	all := slices.Concat(s.storedEvents(), s.h.samples)
	slices.SortStableFunc(all, func(a, b history.Event) int { return a.At.Compare(b.At) })
	at, _ := restore.BeforeStart(all, s.blindStart)
	r := restore.At(all, at, s.current())
	for p, offset := range s.before {
		if t, has := r.Targets[restore.Partition{Topic: "t", Number: p}]; !has || t.Offset > offset {
			s.fail("a restore returns to %+v, but the offsets were %v", r.Targets, s.before)
		}
	}
}
