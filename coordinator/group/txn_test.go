package group

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
	"github.com/kcoord/kcoord/storage"
)

// legacyPolicies contains the policies by the names that they have in the settings.
var legacyPolicies = map[string]LegacyPolicy{"deny": DenyLegacy, "warn": WarnLegacy, "allow": AllowLegacy}

// legacyConfig reads the arguments legacy and legacy-of, such as legacy=allow and legacy-of=g:deny,h:warn.
func (s *script) legacyConfig() {
	if name, set := s.Args["legacy"]; set {
		s.h.cfg.LegacyTxnCommit = s.policy(name)
	}
	for _, own := range s.List("legacy-of") {
		group, name, _ := strings.Cut(own, ":")
		if s.h.cfg.LegacyTxnCommitOf == nil {
			s.h.cfg.LegacyTxnCommitOf = map[string]LegacyPolicy{}
		}
		s.h.cfg.LegacyTxnCommitOf[group] = s.policy(name)
	}
}

func (s *script) policy(name string) LegacyPolicy {
	p, known := legacyPolicies[name]
	if !known {
		s.T.Fatalf("unknown policy %s", name)
	}
	return p
}

// txnCommit is like commit, but in a transaction. The arguments pid and pe are the id and the epoch of its producer.
func (s *script) txnCommit() {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Group, r.MemberID, r.Generation, r.InstanceID = s.group(), s.h.id(s.Str("m", "")), int32(s.Int("gen", -1)), s.StrPtr("instance")
	r.ProducerID, r.ProducerEpoch = s.Int("pid", 7), int16(s.Int("pe", 0))
	r.TransactionalID = s.Str("txn", "")
	r.Version = int16(s.Int("v", 3))
	hasMember := r.Version >= 3
	if !hasMember {
		r.MemberID, r.Generation, r.InstanceID = "", -1, nil
	}
	for _, from := range s.commitTopics() {
		t := kmsg.TxnOffsetCommitRequestTopic{Topic: from.Topic, TopicID: from.TopicID}
		for _, p := range from.Partitions {
			t.Partitions = append(t.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata})
		}
		r.Topics = append(r.Topics, t)
	}
	s.h.do(s.who(), TxnCommit{TxnOffsetCommitRequest: r, HasMember: hasMember, By: s.actor()})
}

// endTxn sends the marker of a transaction. The arguments pid and pe are the id and the epoch of its producer.
func (s *script) endTxn(commit bool) {
	s.h.do("marker", Marker{Producer: s.Int("pid", 7), Epoch: int16(s.Int("pe", 0)), Commit: commit, CoordinatorEpoch: 5, TransactionVersion: int16(s.Int("v", 0)), TransactionalID: s.Str("txn", "")})
}

// pendingIn makes a record part of a transaction if there is an argument pid, which is the id of the producer.
func (s *script) pendingIn(r *state.Record) {
	if _, is := s.Args["pid"]; is {
		r.Txn = storage.Txn{Producer: s.Int("pid", 7), Epoch: int16(s.Int("pe", 0)), Kind: storage.Pending}
	}
}

func txnCommitted(r TxnCommitted) string {
	s := "txn-commit"
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			s += fmt.Sprintf(" %s-%d:%s", t.Topic, p.Partition, shardtest.CodeName(p.ErrorCode))
		}
	}
	return s + [...]string{LegacyNot: "", LegacyAllowed: " (legacy)", LegacyWarned: " (legacy, warn)", LegacyDenied: " (legacy, denied)"}[r.Legacy]
}

// inTxn returns a record's transaction as text.
func inTxn(r state.Record) string {
	if r.Txn.Kind == storage.Pending {
		return fmt.Sprintf(" pending in %d/%d", r.Txn.Producer, r.Txn.Epoch)
	}
	return ""
}

func markerRecord(r state.Record) string {
	end := "commit"
	if r.Txn.Kind == storage.Abort {
		end = "abort"
	}
	return fmt.Sprintf("record: %s of %d/%d by coordinator epoch %d", end, r.Txn.Producer, r.Txn.Epoch, r.CoordinatorEpoch)
}

// TestPendingStaysInMemory checks that groups with pending offsets are never evicted.
func TestPendingStaysInMemory(t *testing.T) {
	h := newHarness(t.Errorf)
	h.IdleLimit, h.cfg.LegacyTxnCommit = 0, AllowLegacy
	s := script{Command: shardtest.Command{T: t}, h: h}
	h.open()
	for i := range 20 {
		s.run(fmt.Sprintf("txn-commit g=%d o=t-0:1 pid=%d", i, i%2))
	}
	for i := range 20 {
		s.run(fmt.Sprintf("commit g=plain-%d o=t-0:1", i))
		s.run("advance 1ms")
	}
	for round := range 2 { // the second round is after a crash
		for i := range 20 {
			if !h.Machine.Has(fmt.Sprint(i)) {
				t.Fatalf("round %d: group %d is not in memory", round, i)
			}
			if i < 19 && h.Machine.Has(fmt.Sprint("plain-", i)) {
				t.Fatalf("round %d: group plain-%d is in memory", round, i)
			}
		}
		s.run("crash")
	}
	s.run("commit-txn pid=0")
	s.run("abort-txn pid=1")
	s.run("advance 1ms")
	s.run("fetch g=other")
	for i := range 20 {
		if h.Machine.Has(fmt.Sprint(i)) {
			t.Fatalf("group %d is still in memory", i)
		}
	}
}
