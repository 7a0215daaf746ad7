//go:build kafka

package securitytest

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestHistoryNamesPrincipals(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	n, topic := k.startGateway(t), k.Brokers[0].For(t).NewTopic()
	for _, i := range []identity{withSCRAM, withCertificate} {
		c, group := i.connect(t, n.at), unique("group")
		for _, offset := range []int64{5, 1} {
			rig.Retry(t, "a commit", func() error {
				resp, err := rawclient.Do(c, &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
					{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}},
				}}, new(kmsg.OffsetCommitResponse))
				rig.Check(t, err)
				return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
			})
		}
		out, err := n.Admin("offsets", "history", group, "-o", "json")
		rig.Check(t, err)
		if !strings.Contains(out, "alice") {
			t.Errorf("%s: the history does not name the principal:\n%s", i, out)
		}
	}
}
