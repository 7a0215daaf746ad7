package restored_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

func (w *world) askGroup(req group.Request) group.Response {
	resp, _ := w.try(req)
	return resp
}

// beat lets a member join the consumer group g with epoch 0, or leave it with -1. It returns the member's epoch.
func (w *world) beat(epoch int32) int32 {
	reply := w.askGroup(group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "g", MemberID: "m", MemberEpoch: epoch, SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}}).(*group.ConsumerReply)
	if reply.ErrorCode != 0 {
		w.t.Fatalf("the heartbeat got error %d", reply.ErrorCode)
	}
	return reply.MemberEpoch
}

// joinAs lets a classic member join the group g. It returns nil if the member must wait.
func (w *world) joinAs(id string) *kmsg.JoinGroupResponse {
	joined, _ := w.askGroup(group.Join{JoinGroupRequest: &kmsg.JoinGroupRequest{
		Group: "g", MemberID: id, ProtocolType: "consumer", SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil)}},
	}}).(*kmsg.JoinGroupResponse)
	return joined
}

// clockPeriod is the time after which the epochs that come from the clock wrap.
const clockPeriod = 1 << 23 * time.Millisecond

// restoreAlone restores the present state, without a broker.
func (w *world) restoreAlone() {
	w.isAlone, *w.disk.isRestored = true, true
	w.restart()
}

// The clock gives an epoch a little below the backup's. The group must not go on from the backup's epoch.
func TestEpochsDoNotRepeatAfterAWrap(t *testing.T) {
	inWorld(t, "restore", func(w *world) {
		w.restoreAlone()
		w.beat(0)
		w.beat(-1)
		backup := w.disk.Durable()
		defer backup.Close()
		lost := w.beat(0)
		w.restartAfter(func() {
			time.Sleep(clockPeriod - time.Second)
			w.must(w.disk.Close())
			w.disk = disk{backup.Durable(), new(true)}
		})
		if epoch := w.beat(0); epoch == lost {
			w.t.Errorf("the member has the epoch %d again", epoch)
		}
	})
}

// A classic group has inherited its generation from a consumer group. After a wrap, the next consumer group has a lower epoch.
func TestClassicMemberFollowsALowerEpoch(t *testing.T) {
	inWorld(t, "migration", func(w *world) {
		w.restoreAlone()
		time.Sleep(2*clockPeriod - time.Duration(time.Now().UnixNano())%clockPeriod - time.Second)
		w.beat(0)
		id := w.joinAs("").MemberID
		w.beat(-1)
		generation := w.joinAs(id).Generation
		w.askGroup(group.Sync{SyncGroupRequest: &kmsg.SyncGroupRequest{Group: "g", MemberID: id, Generation: generation}})
		time.Sleep(2 * time.Second)

		epoch := w.beat(0)
		if epoch >= generation {
			w.t.Fatalf("the epoch %d is not below the generation %d", epoch, generation)
		}
		beat := w.askGroup(group.Heartbeat{HeartbeatRequest: &kmsg.HeartbeatRequest{Group: "g", MemberID: id, Generation: generation}})
		if code := beat.(*kmsg.HeartbeatResponse).ErrorCode; code != kerr.RebalanceInProgress.Code {
			w.t.Errorf("the classic member's heartbeat gets error %d, so it never gives up a partition", code)
		}
		if got := w.joinAs(id).Generation; got != epoch {
			w.t.Errorf("the classic member has joined generation %d, want %d", got, epoch)
		}
	})
}

func TestEpochsDoNotRepeat(t *testing.T) {
	nothing := func(*world) {}
	joinClassic := func(w *world) { w.joinAs("") }
	for name, c := range map[string]struct{ beforeBackup, afterRestore func(*world) }{
		"the backup has the member":      {func(w *world) { w.beat(0) }, nothing},
		"the backup has an empty group":  {func(w *world) { w.beat(0); w.beat(-1) }, nothing},
		"the backup has a classic group": {joinClassic, nothing},
		"the backup lacks the group":     {nothing, nothing},
		"a classic member joins first":   {nothing, joinClassic},
		"kcoord restarts first":          {nothing, (*world).restart},
	} {
		inWorld(t, name, func(w *world) {
			w.isAlone = true
			c.beforeBackup(w)
			backup, used := w.disk.Durable(), map[int32]bool{}
			defer backup.Close()
			for _, pause := range []time.Duration{time.Second, time.Second, 7 * 24 * time.Hour, 7 * 24 * time.Hour, 0} {
				for range 10 {
					epoch := w.beat(0)
					if used[epoch] || epoch <= 0 || epoch >= 1<<24 {
						w.t.Fatalf("epoch %d is repeated, or too large for librdkafka", epoch)
					}
					used[epoch] = true
					w.beat(-1)
				}
				w.restartAfter(func() {
					time.Sleep(pause)
					w.must(w.disk.Close())
					w.disk = disk{backup.Durable(), new(true)}
				})
				c.afterRestore(w)
			}
		})
	}
}
