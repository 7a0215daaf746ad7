//go:build kafka && full

package compat

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestClientsWithLargeEpochs lets each library of the consumer protocol join a group to which release 0.8.0 has given a large
// epoch. The stored member leaves only afterwards, so the group keeps that epoch.
func TestClientsWithLargeEpochs(t *testing.T) {
	for _, library := range []string{"librdkafka", "java", "franz-go"} {
		t.Run(library, func(t *testing.T) {
			s := newRecording(t, unpack(t, "testdata/releases/51de5626/epochs.zip"), false)
			s.Node().Settings["group.consumer.session.timeout.ms"], s.Node().Settings["group.consumer.max.session.timeout.ms"] = never, never
			s.Kcoord.Start()
			members := func() []kmsg.ConsumerGroupDescribeResponseGroupMember {
				return ask(s, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"readers"}},
					func(r *kmsg.ConsumerGroupDescribeResponse) int16 { return r.Groups[0].ErrorCode }).Groups[0].Members
			}
			a := apps.App{Library: library, Kind: "consumer", Bootstrap: s.Bootstrap(), Name: "readers", Input: topic}
			rig.Background(t, library, a.Command(t))
			rig.Await(t, "the new member", func() bool { return len(members()) > 1 })
			s.consumerHeartbeat(1, "member", -1)

			rig.Check(t, s.Broker().Direct.Franz(t).ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
			s.Kcoord.AwaitOffsets("readers", topic, 1, 1)
			if got := members(); len(got) != 1 || got[0].MemberEpoch < 1<<24 {
				t.Errorf("got the members %+v, want one with a large epoch", got)
			}
		})
	}
}
