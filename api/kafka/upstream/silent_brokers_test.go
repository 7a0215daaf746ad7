package upstream

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

func TestNoNewPartitionsWithoutBrokers(t *testing.T) {
	for name, fail := range map[string]func(*broker){"down": func(b *broker) { b.down = true }, "hangs": func(b *broker) { b.hangs = true }} {
		runWithOffsets(t, name, 3, func(w *offsetsWorld) {
			consumers := group.ConsumerConfig{
				Enabled: true, Settings: group.ConsumerSettings{SessionTimeout: time.Hour}, MaxSize: 1, Assignors: []string{"uniform"},
			}
			w.node.Close()
			var err error
			w.node, err = coordinator.Open(coordinator.Options{
				Backend: w.store, Shards: 1, TxnShards: 1, Topics: w.topics, Catalog: w.topics.Catalog,
				Group: group.Config{Retention: time.Hour, RetentionCheckInterval: time.Hour, Consumer: consumers},
			})
			if err != nil {
				w.Fatal(err)
			}
			req := &kmsg.ConsumerGroupHeartbeatRequest{
				Version: 1, Group: "g", MemberID: "m", SubscribedTopicNames: []string{"a"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
			}
			expectTopics := func(want int) {
				w.topics.Changed(false)
				time.Sleep(time.Minute)
				reply := w.must(group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: req}).(*group.ConsumerReply)
				if reply.ErrorCode != 0 || len(reply.Assignment.Topics) != want {
					w.Errorf("error %d and %+v, want %d topics", reply.ErrorCode, reply.Assignment, want)
				}
				req.MemberEpoch = reply.MemberEpoch
			}
			w.fleet.each(fail)
			expectTopics(0)
			w.fleet.each(func(b *broker) { b.down, b.hangs = false, false })
			expectTopics(1)
		})
	}
}
