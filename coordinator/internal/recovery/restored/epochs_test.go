package restored_test

import (
	"math"
	"testing"
	"time"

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

func TestEpochsDoNotRepeat(t *testing.T) {
	nothing := func(*world) {}
	joinClassic := func(w *world) {
		w.askGroup(group.Join{JoinGroupRequest: &kmsg.JoinGroupRequest{
			Group: "g", ProtocolType: "consumer", SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil)}},
		}})
	}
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
					if used[epoch] || epoch <= 0 || epoch > math.MaxInt32-1<<28 {
						w.t.Fatalf("epoch %d is repeated, or near an overflow", epoch)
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
