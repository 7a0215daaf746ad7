package coordinator

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/memlog"
)

// changingTopic is a cluster in which the topic "t" can vanish or get another id.
type changingTopic struct {
	oneTopic
	catalog      atomic.Pointer[group.Catalog]
	isUnobserved atomic.Bool // kcoord has not seen a client delete the topic
}

func (c *changingTopic) SawDeletion([16]byte) bool { return !c.isUnobserved.Load() }

// show gives the topic an id. The id 0 hides it.
func (c *changingTopic) show(id byte) {
	var topics []group.Topic
	if id != 0 {
		topics = []group.Topic{{Name: "t", ID: [16]byte{id}, Partitions: 1}}
	}
	c.catalog.Store(group.NewCatalog(1, topics))
}

func (c *changingTopic) ID(name string) [16]byte {
	topic, _ := c.catalog.Load().ByName(name)
	return topic.ID
}

func (c *changingTopic) AskID(_ context.Context, name string) ([16]byte, error) {
	return c.ID(name), nil
}

func (c *changingTopic) IDs(context.Context) (map[string][16]byte, error) {
	ids := map[string][16]byte{}
	for topic := range c.catalog.Load().All() {
		ids[topic.Name] = topic.ID
	}
	return ids, nil
}

// returnTest has no history. Its group "g" begins with the offset 7 for the topic id 1.
type returnTest struct {
	topicTest
	cluster changingTopic
}

// replace reports the topic as deleted. It then has a new id, unless that is 0.
func (t *returnTest) replace(id byte) {
	t.cluster.show(0)
	_, err := t.node.DeleteTopicOffsets(map[string][16]byte{"t": {id}})
	noError(t.T, err)
	t.cluster.show(id)
}

func (t *returnTest) fetchAll() []kmsg.OffsetFetchResponseGroupTopic {
	req := group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: "g", MemberEpoch: -1}, RequireStable: true}
	return do[*kmsg.OffsetFetchResponseGroup](t.T, t.node, req).Topics
}

func (t *returnTest) expectNone() {
	t.Helper()
	t.expect("g", -1)
	if all := t.fetchAll(); len(all) > 0 {
		t.Errorf("the group has the offsets %v", all)
	}
}

// commitAfter sends the offset 8 in a transaction, which ends after a change.
func (t *returnTest) commitAfter(change func(), isCommit bool) {
	do[group.TxnCommitted](t.T, t.node, group.TxnCommit{TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		Group: "g", Generation: -1, ProducerID: 7, Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: "t", TopicID: [16]byte{1}, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 8}},
		}},
	}})
	change()
	t.node.Marker(t.node.groups.Partition("g"), group.Marker{Producer: 7, Commit: isCommit}, func(group.Response, error) {})
	synctest.Wait()
}

func (t *returnTest) vanish() {
	t.replace(0)
	t.expectNone()
}

func (t *returnTest) expectAfterReturn(want int64) {
	t.Helper()
	t.cluster.show(1)
	t.expect("g", want)
}

func runReturnTest(t *testing.T, run func(*returnTest)) {
	synctest.Test(t, func(t *testing.T) {
		tt := &returnTest{topicTest: topicTest{T: t, backend: memlog.New(Index)}}
		tt.catalog = tt.cluster.catalog.Load
		tt.cluster.show(1)
		tt.restart(&tt.cluster)
		defer func() { tt.node.Close(); tt.backend.Close() }()
		noError(t, tt.commit("g", 1, 7))
		run(tt)
	})
}

func TestLateResponseToADeletionEndsTheDoubt(t *testing.T) {
	runReturnTest(t, func(t *returnTest) {
		t.cluster.isUnobserved.Store(true)
		t.replace(0)
		req := group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{
			Group: "g", MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}},
		}}
		if err := t.node.topics.Verify(req); err == nil {
			t.Error("the topic may still exist, but a fetch gets an answer")
		}
		t.cluster.isUnobserved.Store(false)
		noError(t.T, t.node.topics.Verify(req))
	})
}

// The topic was created again between the check of a plan and its request.
func TestPlanDoesNotReachALaterTopic(t *testing.T) {
	runReturnTest(t, func(t *returnTest) {
		t.replace(2)
		t.expect("g", -1)
		req := group.SetOffsets{Group: "g", Changes: []group.OffsetChange{{Topic: "t", TopicID: [16]byte{1}, Expected: -1, New: 9}}}
		if resp, err := wait.Reply(t.Context(), func(reply func(group.Response, error)) { t.node.Group(req, reply) }); err == nil {
			t.Errorf("the offset of the earlier topic was accepted: %+v", resp)
		}
		t.expectNone()
	})
}

func TestTopicReturns(t *testing.T) {
	for name, run := range map[string]func(*returnTest){
		"with its leader epoch and metadata": func(t *returnTest) {
			change := group.OffsetChange{Topic: "t", Expected: 7, New: 9, LeaderEpoch: 3, Metadata: "\xff"}
			do[group.OffsetsSet](t.T, t.node, group.SetOffsets{Group: "g", Changes: []group.OffsetChange{change}})
			t.vanish()
			t.cluster.show(1)
			if p := t.fetchAll()[0].Partitions[0]; p.Offset != 9 || p.LeaderEpoch != 3 || *p.Metadata != "\xff" {
				t.Errorf("got %+v", p)
			}
		},
		"after the end of the group, without a request": func(t *returnTest) {
			t.vanish()
			time.Sleep(time.Hour) // fake time
			if t.node.HasGroup("g") {
				t.Error("the group without offsets has not expired")
			}
			t.cluster.show(1)
			time.Sleep(2 * time.Second)
			if !t.node.HasGroup("g") {
				t.Error("the group is not back")
			}
		},
		"after a downgrade and a crash": func(t *returnTest) {
			t.vanish()
			t.downgrade()
			t.restart(&t.cluster)
			t.expectAfterReturn(7)
			t.cluster.show(2)
			t.restart(&t.cluster)
			t.expectNone()
		},
		"after an outdated id": func(t *returnTest) {
			t.replace(2)
			t.expectNone()
			noError(t.T, t.commit("g", 2, 100))
			t.replace(1)
			t.expect("g", 7)
		},
		"with another id": func(t *returnTest) {
			t.vanish()
			t.cluster.show(2)
			t.expectNone()
		},
		"after a commit at an earlier release": func(t *returnTest) {
			t.vanish()
			t.cluster.show(1)
			t.restart(nil)
			noError(t.T, t.commit("g", 1, 3))
			t.restart(&t.cluster)
			t.expect("g", 3)
		},
		"after a transaction has committed": func(t *returnTest) {
			t.commitAfter(t.vanish, true)
			t.restart(&t.cluster)
			t.expectNone()
			t.expectAfterReturn(8)
		},
		"long after a transaction has committed": func(t *returnTest) {
			t.commitAfter(func() { t.vanish(); time.Sleep(time.Minute) }, true)
			time.Sleep(time.Minute)
			if d := do[group.Drained](t.T, t.node, group.Drain{Group: "g"}); d.Offsets > 0 {
				t.Error("a give-back would have to copy an offset of the deleted topic")
			}
			t.expectAfterReturn(8)
		},
		"after a transaction has aborted": func(t *returnTest) {
			t.commitAfter(t.vanish, false)
			t.expectAfterReturn(7)
		},
		"with another id after a transaction": func(t *returnTest) {
			t.commitAfter(t.vanish, true)
			t.cluster.show(2)
			t.expectNone()
		},
		"after the deletion of the group": func(t *returnTest) {
			t.vanish()
			do[group.GroupDeleted](t.T, t.node, group.Delete{Group: "g"})
			t.expectAfterReturn(-1)
		},
		"after a give-back": func(t *returnTest) {
			t.vanish()
			do[group.Done](t.T, t.node, group.Discard{Group: "g"})
			t.expectAfterReturn(-1)
		},
		"after the offsets would have expired": func(t *returnTest) {
			t.vanish()
			time.Sleep(4 * time.Hour)
			t.expectAfterReturn(-1)
		},
		"much later, to a waiting member": func(t *returnTest) {
			subscription := (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil)
			joined := do[*kmsg.JoinGroupResponse](t.T, t.node, group.Join{JoinGroupRequest: &kmsg.JoinGroupRequest{
				Group: "g", SessionTimeoutMillis: 20_000_000, RebalanceTimeoutMillis: 1000, ProtocolType: "consumer",
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
			}})
			do[*kmsg.SyncGroupResponse](t.T, t.node, group.Sync{SyncGroupRequest: &kmsg.SyncGroupRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation}})
			t.vanish()
			time.Sleep(4 * time.Hour)
			t.expectAfterReturn(7)
		},
		"after the write of the mark has failed": func(t *returnTest) {
			t.backend.FailNext(errors.New("no space"), false)
			t.cluster.show(0)
			if _, err := t.node.DeleteTopicOffsets(deletedTopic); err == nil {
				t.Error("the deletion has succeeded")
			}
			t.restart(&t.cluster)
			t.expectAfterReturn(7)
		},
	} {
		t.Run(name, func(t *testing.T) { runReturnTest(t, run) })
	}
}
