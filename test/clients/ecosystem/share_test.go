//go:build kafka && full

package ecosystem

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestShareConsumers runs testdata/Share.java. Right after new input, kcoord is killed, and later shut down while the
// members wait for records. Share groups deliver each record at least once.
func TestShareConsumers(t *testing.T) {
	const partitions, perStep = 4, 1000
	c := startCluster(t, "")
	c.broker.CreateTopic("jobs", partitions, 1)
	c.broker.CreateTopic("done", 1, 1)
	resp, err := rig.Ask[*kmsg.IncrementalAlterConfigsResponse](c.kcoord.Address, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "share",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
		}},
	})
	rig.Check(t, err)
	rig.Check(t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	app := rig.Background(t, "Share", rig.Java(t.Context(), rig.Jars(t, rig.KafkaVersion), "testdata/Share.java", c.address))

	done, total := c.newReader("done"), 0
	restart := func() {
		c.kcoord.Stop()
		c.kcoord.Start()
	}
	for _, fault := range []func(){func() {}, c.kcoord.CrashAndRestart, restart} {
		c.produce("jobs", partitions, numbers(total, total+perStep))
		fault()
		total += perStep
		for distinct := 0; distinct < total; {
			distinct = len(slices.Compact(slices.Sorted(slices.Values(done.await(len(done.records) + 1)))))
		}
	}
	rig.Retry(t, "both members", func() error {
		resp, err := rig.Ask[*kmsg.ShareGroupDescribeResponse](c.kcoord.Address, &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{"share"}})
		if err != nil || len(resp.Groups[0].Members) != 2 {
			return cmp.Or(err, fmt.Errorf("the group is %+v", resp.Groups))
		}
		return nil
	})
	if !app.Runs() {
		t.Error("the consumers have failed")
	}
}
