package topicids

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

func TestCommitters(t *testing.T) {
	c := newCommitters()
	var commit group.Request = group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t"}}}}
	isFirst := func(connection uint64) bool {
		missing := c.missing(connection, commit)
		c.add(missing)
		return len(missing) > 0
	}
	for i := range 2 {
		if !isFirst(0) {
			t.Errorf("commit %d without a connection is not verified", i)
		}
	}
	const busy, idle = 1, 2
	if !isFirst(busy) || !isFirst(idle) {
		t.Fatal("a first commit is not verified")
	}
	for connection := uint64(3); connection < 3*committersPerGeneration; connection++ {
		if !isFirst(connection) || connection%1000 == 0 && isFirst(busy) {
			t.Fatalf("after connection %d, a committer is wrongly known or forgotten", connection)
		}
	}
	if size := len(c.recent) + len(c.older); size > 2*committersPerGeneration || !isFirst(idle) {
		t.Errorf("%d committers are in memory", size)
	}
	if allocations := testing.AllocsPerRun(100, func() { c.missing(busy, commit) }); allocations > 0 {
		t.Errorf("%v allocations for each commit, want none", allocations)
	}
}
