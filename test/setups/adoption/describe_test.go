//go:build kafka

package adoption

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestCommandsDescribeTheBrokersGroups(t *testing.T) {
	gw := startGateway(t, nil)
	topic, direct := nameOf(t), gw.broker.Direct
	gw.broker.CreateTopic(topic, 1, 1)
	consumer, streams, share := topic+"-consumer", topic+"-streams", topic+"-share"
	for _, group := range []string{consumer, streams} {
		_, err := askCoordinator(t, direct, group, &kmsg.OffsetCommitRequest{
			Version: 7, Group: group, Generation: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}},
		}, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		rig.Check(t, err)
	}
	for _, tc := range []struct {
		group, protocol string
		join            func() error
	}{
		{consumer, "consumer", func() error { return consumerHeartbeat(t, direct, consumer, topic, 0) }},
		{streams, "streams", func() error { return joinStreamsGroup(t, direct, streams, topic) }},
		{share, "share", func() error { return joinShareGroup(t, direct, share, topic) }},
	} {
		var out string
		assigned := regexp.MustCompile(`(?m)^m +.* ` + topic + ` +0\b`)
		rig.Retry(t, "the assignment of "+tc.group, func() (err error) { // the broker may assign partitions only after a later heartbeat
			rig.Check(t, tc.join())
			if out, err = gw.Admin("groups", "describe", tc.group); err == nil && !assigned.MatchString(out) {
				err = fmt.Errorf("the description is %s", out)
			}
			return err
		})
		t.Log(out)
		rig.Expect(t, out, tc.group+`: \w+, at the broker, `+tc.protocol+` protocol, .*members: 1`)
		listed, err := gw.Admin("offsets", "list", tc.group)
		if tc.group == share {
			rig.Expect(t, out+fmt.Sprint(err), "A share group commits no offsets", "is a share group")
			continue
		}
		rig.Check(t, err)
		rig.Expect(t, out, topic+` +0 +0 +0 +0 +m\n`)
		rig.Expect(t, listed, topic+` +0 +0 +0 +0\n`)
	}
	out, err := gw.Admin("groups", "describe", "--all")
	rig.Check(t, err)
	rig.Expect(t, out, consumer+": ", streams+": ", share+": ")
}
