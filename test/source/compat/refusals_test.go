package compat

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestReleasedRefusals lets a release refuse a commit. The current build then exempts the group. It must still refuse
// every producer until the cure, because they would otherwise skip records.
func TestReleasedRefusals(t *testing.T) {
	t.Parallel()
	eachRelease(t, "refusals.zip", func(t *testing.T, file string) {
		dir := t.TempDir()
		s := newRecording(t, dir, false)
		rig.Check(t, s.Broker().Dev.CreateTopic(topic))
		s.Kcoord.Start()
		s.commit("refused", noMember, 10)
		p := s.newProducerWith("refused", time.Hour)
		s.expectAnswerWithoutMember(p, 20, kerr.UnknownMemberID)
		s.end(p, false) // otherwise the transaction would time out, and that fences the producer
		stored, err := json.Marshal(p)
		rig.Check(t, errors.Join(err, os.WriteFile(filepath.Join(dir, "producer.json"), stored, 0o644)))
		s.archive(dir, file)
	}, func(t *testing.T, file string) {
		dir := unpack(t, file)
		var p producer
		stored, err := os.ReadFile(filepath.Join(dir, "producer.json"))
		rig.Check(t, errors.Join(err, json.Unmarshal(stored, &p)))
		s := newRecording(t, dir, false)
		s.Node().Settings["transaction.offset.commit.legacy.groups"] = "refused=allow"
		s.Kcoord.Start()
		s.expectAnswerWithoutMember(p, 30, kerr.UnknownMemberID)

		s.expectAnswerWithoutMember(s.newProducerWith(p.Name, time.Hour), 30, kerr.UnknownMemberID)

		s.Kcoord.Admin("groups", "cure", "refused", "--keep", "--yes")
		s.expectOffset("refused", 10)
		s.expectAnswerWithoutMember(s.newProducerWith(p.Name, time.Hour), 20, nil)
	})
}

// expectAnswerWithoutMember adds an offset of the group "refused" to a transaction.
func (s *recording) expectAnswerWithoutMember(p producer, offset int64, want error) {
	s.t.Helper()
	ask(s, &kmsg.AddOffsetsToTxnRequest{Version: 2, TransactionalID: p.Name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: "refused"},
		func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	var got error
	ask(s, &kmsg.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: p.Name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: "refused", Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: leaderEpoch}},
		}},
	}, func(r *kmsg.TxnOffsetCommitResponse) int16 {
		code := r.Topics[0].Partitions[0].ErrorCode
		got = kerr.ErrorForCode(code)
		if kerr.IsRetriable(got) {
			return code
		}
		return 0
	})
	if !errors.Is(got, want) {
		s.t.Fatalf("the commit of offset %d got the error %v, want %v", offset, got, want)
	}
}
