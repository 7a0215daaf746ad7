package group

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/storage"
)

// bareGroup runs the consumer group "g" without the checks of the harness, which take time in large groups.
type bareGroup struct {
	*Machine
	catalog *Catalog
	out     output
	next    storage.Offset
}

func newBareGroup(t *testing.T, partitions int32, stored ...state.Record) *bareGroup {
	cfg := newHarness(t.Errorf).cfg
	cfg.Consumer.MaxSize = 1000
	b := &bareGroup{catalog: NewCatalog(1, []Topic{{Name: "t", ID: idOf("t"), Partitions: partitions}})}
	b.Machine = New(cfg, Env{Rand: &counting{}, Catalog: func() *Catalog { return b.catalog }})
	b.apply(stored)
	b.Loaded(epoch, "g", &b.out)
	return b
}

func (b *bareGroup) apply(recs []state.Record) {
	for i := range recs {
		b.Apply(b.next, &recs[i])
		b.next++
	}
}

// do handles a request. Its records and effects stay in out until the next call.
func (b *bareGroup) do(req Request) Response {
	b.out.Reset()
	b.Handle(epoch, machine.Input[Request]{Req: req}, &b.out)
	b.apply(b.out.Records)
	return b.out.Replies[0].Resp
}

func heartbeatOf(member string, epoch int32) ConsumerHeartbeat {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", member, epoch, -1
	if epoch == 0 {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics = 1000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	return ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: r}
}

func TestSteadyConsumerHeartbeatAllocatesNothing(t *testing.T) {
	b := newBareGroup(t, 10)
	r := heartbeatOf("a", b.do(heartbeatOf("a", 0)).(*ConsumerReply).MemberEpoch)
	r.Reply, r.Settings = &ConsumerReply{}, &scriptedConsumers.Settings
	var req Request = r
	if n := testing.AllocsPerRun(10, func() { b.do(req) }); n > 0 || r.Reply.MemberEpoch != r.MemberEpoch {
		t.Errorf("%v allocations for the reply %+v", n, r.Reply)
	}
}

func TestLargeConsumerGroup(t *testing.T) {
	const members, partitions = 1000, 10_000
	b := newBareGroup(t, partitions)
	var job Assign
	beat := func(i int, epoch int32) *ConsumerReply {
		r := heartbeatOf(fmt.Sprintf("%02000d", i), epoch) // with such ids the assignment exceeds Kafka's largest batch
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		reply := b.do(r).(*ConsumerReply)
		for _, effect := range b.out.Effects {
			if j, is := effect.(Assign); is {
				job = j
			}
		}
		return reply
	}
	for i := range members {
		beat(i, 0)
	}
	b.do(job.Run()) // it knows only the first member
	beat(1, 1)
	result := job.Run()
	b.do(result)
	if len(b.out.Records) != members+1 || b.Limit(result) <= 2*machine.MaxBatch {
		t.Fatalf("the assignment has %d records, and a limit of %d bytes", len(b.out.Records), b.Limit(result))
	}
	for i := range members {
		if a := beat(i, 0).Assignment; len(a.Topics) != 1 || len(a.Topics[0].Partitions) != partitions/members {
			t.Fatalf("member %d has %+v", i, a)
		}
	}
	if got := b.do(Observe{"g"}).(Observed).State; got != "Stable" {
		t.Errorf("the group is %s", got)
	}
}

// TestRecordsOfOtherVersions loads a member without assignment epochs, in an unknown state, and with an unknown tag.
func TestRecordsOfOtherVersions(t *testing.T) {
	const tag = "\x09\x03new"
	record := func(k groupmeta.Key, v groupmeta.Value) state.Record {
		key, _ := k.AppendTo(nil)
		value, _ := v.AppendTo(nil, 0)
		return state.Exactly(key, value)
	}
	info := groupmeta.NewConsumerGroupMemberMetadataValue()
	info.SubscribedTopicNames, info.UnknownTags = []string{"t"}, tag
	b := newBareGroup(t, 1,
		record(&groupmeta.ConsumerGroupMetadataKey{Group: "g"}, &groupmeta.ConsumerGroupMetadataValue{Epoch: 5}),
		record(&groupmeta.ConsumerGroupMemberMetadataKey{Group: "g", MemberID: "a"}, info),
		record(&groupmeta.ConsumerGroupCurrentMemberAssignmentKey{Group: "g", MemberID: "a"}, &groupmeta.ConsumerGroupCurrentMemberAssignmentValue{
			MemberEpoch: 5, State: 127, AssignedPartitions: []groupmeta.AssignedTopicPartitions{{TopicID: idOf("t"), Partitions: []int32{0}}},
		}))
	if reply := b.do(heartbeatOf("a", 5)).(*ConsumerReply); reply.ErrorCode != kerr.FencedMemberEpoch.Code {
		t.Errorf("a member in an unknown state gets %+v", reply)
	}
	if reply := b.do(heartbeatOf("a", 0)).(*ConsumerReply); reply.MemberEpoch != 6 || !bytes.HasSuffix(b.out.Records[0].Value, []byte(tag)) {
		t.Errorf("the member joins again with %+v and the record %q", reply, b.out.Records[0].Value)
	}
	for at, want := range map[int32]int16{4: kerr.StaleMemberEpoch.Code, 5: none} {
		r := &kmsg.OffsetCommitRequest{Version: 9, Group: "g", MemberID: "a", Generation: at, RetentionTimeMillis: -1}
		r.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}
		if got := b.do(Commit{r}).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; got != want {
			t.Errorf("a commit in epoch %d gets the code %d, want %d", at, got, want)
		}
	}
}
