//go:build kafka && full

package difftest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// inconclusive is the result of a sequence that ended without a verdict, for example because Kafka chooses a group's
// next leader at random.
const inconclusive = "inconclusive"

// sequence is one run of ops against both targets.
type sequence struct {
	prefix        string
	topic         string // topic for the records of the sequence
	protocolType  string
	weird, timed  bool
	began         time.Time
	pace          pace
	patientSlots  int  // slots below this number have long timeouts, even in a timed sequence
	hiddenGroup   bool // Kafka may have a group that has no records; kcoord does not keep such groups
	changesTopics bool // the sequence creates and deletes topics of its own
	consumers     consumerUse
	history       history
	targets       [2]*target
	answers       [2]chan answer
	got           [2]map[int]answer
	compared      map[int]bool
	log           []string

	endedAsIntended bool // at a difference that mayDiffer accepts
}

func newSequence(seed uint64, run int, servers [2]server, weird bool) *sequence {
	r := rand.New(rand.NewPCG(seed, 3))
	s := &sequence{prefix: fmt.Sprintf("dt-%x-%d-%x-", seed, run, time.Now().UnixNano()&0xffffff), protocolType: []string{"consumer", "consumer", "consumer", "connect"}[r.IntN(4)], weird: weird, timed: timed(seed), changesTopics: changesTopics(seed), compared: map[int]bool{}, began: time.Now()}
	for i := range s.targets {
		s.targets[i] = &target{addr: servers[i].addr, members: map[string]string{}, pids: map[int64]string{}, ids: maps.Clone(servers[i].ids), sequences: map[log]int32{}, parked: map[string]int{}, unanswered: map[int]bool{}, blocking: map[int]bool{}}
		for j := range s.targets[i].slots {
			s.targets[i].slots[j].generation = -1
		}
		s.answers[i], s.got[i] = make(chan answer, 1000), map[int]answer{}
	}
	if s.consumers = consumerUseOf(seed); s.consumers.enabled {
		s.protocolType = "consumer"
	}
	s.topic, s.patientSlots, s.pace.rested = s.prefix+"log", r.IntN(2), s.began
	return s
}

// run sends the ops to both targets. It returns the first difference and the index of its op. If there is no
// difference, it returns "" and the number of ops, or a lower number if the sequence ended without a verdict.
func (s *sequence) run(ops []op) (string, int) {
	defer func() {
		for _, t := range s.targets {
			t.close()
		}
	}()
	if slices.ContainsFunc(ops, op.usesOwnLog) {
		for _, t := range s.targets {
			if err := t.createLog(s.topic); err != nil {
				return err.Error(), 0
			}
			defer t.deleteLog(s.topic)
		}
	}
	var before *op
	for i := 0; i < len(ops); i++ {
		from := i
		i += burst(before, ops[i:]) - 1
		o := ops[i]
		before = &ops[i]
		if err := s.perform(from, ops[from:i+1]); err != nil {
			return err.Error(), i
		}
		if diff := s.difference(from, i, ops); diff == inconclusive {
			return "", i
		} else if diff != "" {
			return diff, i
		}
		if o.kind == "endTxn" || o.kind == "init" || o.kind == "wait" {
			for _, t := range s.targets {
				if err := t.waitCompleted(s.prefix); err != nil {
					return err.Error(), i
				}
			}
		}
	}
	return "", len(ops)
}

// difference compares the results of the ops from one index to another.
func (s *sequence) difference(from, i int, ops []op) (diff string) {
	if !ops[i].sendsNothing() {
		diff = s.awaitResponses(from, i, ops)
	}
	for n := from; n <= i && diff != ""; n++ {
		if s.restartedWithOtherTopics(n) {
			s.endedAsIntended = true
			return inconclusive
		}
	}
	if diff == "" && s.consumers.enabled {
		diff = s.consumerDifference(i)
	}
	if s.consumers.enabled {
		if isIntended, err := s.mayDiffer(ops[from : i+1]); err != nil {
			return err.Error()
		} else if isIntended && diff != "" {
			s.endedAsIntended = true
			return inconclusive
		}
	}
	return diff
}

// perform executes one op or one burst of ops at both targets. Some ops send no request, such as "wait".
func (s *sequence) perform(i int, ops []op) error {
	switch o := ops[0]; o.kind {
	case "burst":
		return nil
	case "crash":
		s.log = append(s.log, fmt.Sprintf("%3d > kill kcoord and start it again", i))
		for _, t := range s.targets {
			if err := t.deleteEmptyGroups(s.prefix); err != nil {
				return err
			}
		}
		return s.targets[1].crash(s.prefix)
	case "wait":
		s.log = append(s.log, fmt.Sprintf("%3d > wait %s", i, timerWait))
		s.wait()
		return nil
	case "makeTopic", "dropTopic", "recreateTopic", "growTopic":
		return s.changeTopic(i, o)
	case "disconnect":
		s.log = append(s.log, fmt.Sprintf("%3d > close the connections that wait for a response", i))
		for _, t := range s.targets {
			t.disconnect()
		}
		return nil
	}
	for j, t := range s.targets {
		if strings.HasPrefix(ops[0].kind, "markers") {
			if err := t.findCoordinator(s.topic); err != nil {
				return err
			}
		}
		var all []outgoing
		for n, o := range ops {
			one := s.prepare(i+n, o, t)
			if j == 0 {
				s.log = append(s.log, fmt.Sprintf("%3d %s %s %s", i+n, []string{">", "+"}[min(n, 1)], o, describe(t, one.req, s.prefix)))
			}
			t.blocking[i+n] = n < len(ops)-1
			t.noteParked(i+n, one.req)
			all = append(all, one)
		}
		if err := t.sendAll(all, s.answers[j]); err != nil {
			return err
		}
	}
	return nil
}

// awaitResponses waits until both targets have answered the same ops, and compares the responses.
func (s *sequence) awaitResponses(from, i int, ops []op) string {
	began, last, slow := time.Now(), time.Now(), s.tooLong()
	parks := slices.ContainsFunc(ops[from:i+1], op.mayPark)
	quiet := !parks
	for {
		select {
		case a := <-s.answers[0]:
			s.record(0, a)
			last = time.Now()
			continue
		case a := <-s.answers[1]:
			s.record(1, a)
			last = time.Now()
			continue
		case <-time.After(settled):
		}
		if s.targets[0].blocked || s.targets[1].blocked {
			return inconclusive
		}
		odd := s.answeredByOne()
		_, answered := s.got[0][i]
		if odd < 0 && !answered && !quiet && time.Since(began) > parked {
			there, diff := s.checkParked(i, began, slow)
			if diff != "" {
				return diff
			}
			quiet = there
			continue
		}
		if odd < 0 && (answered || parks && quiet) && time.Since(last) >= settled {
			break
		}
		if time.Since(began) > missing {
			if odd < 0 {
				break
			}
			if failed(s.got[1][odd]) { // Kafka will fail later, when it writes the state that it has accepted
				return inconclusive
			}
			if sync, ok := s.got[1][odd].resp.(*kmsg.SyncGroupResponse); ok && sync.ErrorCode == kerr.UnknownMemberID.Code {
				s.targets[1].markUnanswered(odd) // the member has left, and Kafka never answers its sync
				break
			}
			if slow {
				return inconclusive
			}
			if s.mayStillAnswer(began) {
				continue
			}
			j := 0
			if _, ok := s.got[0][odd]; !ok {
				j = 1
			}
			return fmt.Sprintf("op %d was answered only by %s: %s", odd, []string{"kafka", "kcoord"}[j], s.targets[j].render(s.got[j][odd], s.prefix))
		}
	}
	return s.compare(i, ops)
}

// compare returns the first difference among the responses that both targets have sent.
func (s *sequence) compare(i int, ops []op) string {
	for n := range ops[:i+1] {
		if _, ok := s.got[0][n]; !ok || s.compared[n] || s.targets[0].unanswered[n] || s.targets[1].unanswered[n] {
			continue
		}
		s.compared[n] = true
		var shown [2]string
		for j, t := range s.targets {
			t.learn(&ops[n], s.got[j][n])
		}
		s.notePace(s.got[0][n])
		for j, t := range s.targets {
			shown[j] = t.render(s.got[j][n], s.prefix)
		}
		s.log = append(s.log, fmt.Sprintf("%3d < %s", n, shown[0]))
		if s.leadersDiffer(n) {
			return inconclusive
		}
		if shown[0] == shown[1] && failed(s.got[0][n]) { // Kafka keeps state in memory that it could not write
			return inconclusive
		}
		s.hiddenGroup = s.hiddenGroup || refusedCommit(s.got[0][n])
		if shown[0] != shown[1] && s.hiddenGroup && ops[n].dependsOnEmptyGroups() {
			return inconclusive
		}
		if shown[0] != shown[1] && (s.repeatedStaticJoin(n) || s.syncedAcrossMigration(n)) {
			s.endedAsIntended = true
			return inconclusive
		}
		if shown[0] != shown[1] && (s.sequenceUnchecked(n) || s.idUnchecked(n) || s.epochRefusedEarly(n) || s.tooLong() || s.assignedByChance()) {
			return inconclusive
		}
		if shown[0] != shown[1] && !s.fencedAfterAbort(n) && !s.markerRefused(n) {
			return fmt.Sprintf("op %d: kafka  %s\n        kcoord %s", n, shown[0], shown[1])
		}
	}
	return ""
}

func (s *sequence) record(j int, a answer) {
	s.got[j][a.op] = a
	t := s.targets[j]
	if who := parkKey(a.req); t.parked[who] == a.op {
		delete(t.parked, who)
	}
	switch {
	case a.err != nil:
		s.targets[j].drop(a.c)
	case !a.more:
		a.c.busy = false
	}
}

func (s *sequence) leadersDiffer(n int) bool {
	var leaders [2]string
	for j, t := range s.targets {
		if r, ok := s.got[j][n].resp.(*kmsg.JoinGroupResponse); ok && r.ErrorCode == 0 {
			leaders[j] = t.name(r.LeaderID)
			if leaders[j] == "«new»" { // the leader is not known yet
				return true
			}
		}
	}
	return leaders[0] != "" && leaders[1] != "" && leaders[0] != leaders[1]
}

// fencedAfterAbort reports whether a commit came after an abort by the coordinator. kcoord then returns
// PRODUCER_FENCED, like Kafka versions after 4.4 (KAFKA-20785).
func (s *sequence) fencedAfterAbort(n int) bool {
	kafka, is := s.got[0][n].resp.(*kmsg.EndTxnResponse)
	kcoord, _ := s.got[1][n].resp.(*kmsg.EndTxnResponse)
	return is && kcoord != nil && kafka.ErrorCode == kerr.InvalidTxnState.Code && kcoord.ErrorCode == kerr.ProducerFenced.Code
}

// markerRefused reports whether only Kafka refused a marker. Kafka remembers the last epoch and the last coordinator of
// every producer.
func (s *sequence) markerRefused(n int) bool {
	kafka, is := s.got[0][n].resp.(*kmsg.WriteTxnMarkersResponse)
	if !is {
		return false
	}
	for _, m := range kafka.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == kerr.InvalidProducerEpoch.Code || p.ErrorCode == kerr.TransactionCoordinatorFenced.Code {
					return true
				}
			}
		}
	}
	return false
}

func (s *sequence) answeredByOne() int {
	for j := range s.got {
		for n := range s.got[j] {
			if _, ok := s.got[1-j][n]; !ok && !s.targets[0].unanswered[n] && !s.targets[1].unanswered[n] {
				return n
			}
		}
	}
	return -1
}

func describe(t *target, req any, prefix string) string {
	var b strings.Builder
	t.value(&b, reflectElem(req))
	return strings.ReplaceAll(b.String(), prefix, "")
}

// shrink removes ops as long as the sequence shows the same difference.
func shrink(ops []op, differs func([]op) bool) []op {
	for size := len(ops) / 2; size > 0; size /= 2 {
		for at := 0; at+size <= len(ops); {
			less := append(append([]op{}, ops[:at]...), ops[at+size:]...)
			if differs(less) {
				ops = less
			} else {
				at += size
			}
		}
	}
	return ops
}
