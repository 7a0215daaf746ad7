package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func commitWithoutMember(partitions int32) TxnCommit {
	t := kmsg.TxnOffsetCommitRequestTopic{Topic: "t"}
	for p := range partitions {
		t.Partitions = append(t.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: p, Offset: 5, LeaderEpoch: -1})
	}
	return TxnCommit{TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		TransactionalID: "old", Group: "g", Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{t},
	}}
}

// Each member commits, so the work for one partition must not grow with the group.
func TestAllocationsOfRefusedGroupDoNotGrow(t *testing.T) {
	for name, req := range map[string]Request{"refused": commitWithoutMember(1), "plain": Commit{commitOf("g", 1)}} {
		allocations := func(partitions int32) float64 {
			s := serve()
			s.m.cfg.LegacyTxnCommit = DenyLegacy
			s.do(commitWithoutMember(partitions))
			if s.m.dir.Find("g").refused == nil {
				t.Fatal("the commit was not refused")
			}
			return testing.AllocsPerRun(10, func() { s.do(req) })
		}
		const slack = 1.25 // for pools that a collection has emptied
		if small, large := allocations(100), allocations(10_000); large > slack*small+10 {
			t.Errorf("a %s commit allocates %.0f times with 100 partitions, and %.0f times with 10,000", name, small, large)
		}
	}
}
