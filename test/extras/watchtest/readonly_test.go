//go:build kafka

package watchtest

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// reads are the requests that change nothing. FindCoordinator and Metadata can create topics, so the test also lists these.
var reads = []kmsg.Key{
	kmsg.ApiVersions, kmsg.Metadata, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.FindCoordinator, kmsg.OffsetFetch,
	kmsg.ListGroups, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.StreamsGroupDescribe, kmsg.ShareGroupDescribe,
	kmsg.DescribeConfigs, kmsg.DescribeProducers, kmsg.ListTransactions, kmsg.DescribeTransactions, kmsg.DescribeACLs,
}

// TestWatchOnlyReads puts a proxy in front of a new broker, which would create topics on demand.
func TestWatchOnlyReads(t *testing.T) {
	t.Parallel()
	b := rig.NewBrokers(t, 1, brokerSettings(nil))[0]
	b.Client.Advertised = freeport.Address()
	b.Start()
	write := &lateproxy.Delay{IsSilent: true}
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		if !slices.Contains(reads, key) {
			write.Keys = append(write.Keys, key.Int16())
		}
	}
	proxy := lateproxy.StartAt(t, b.Client.Advertised, b.Client.Address)
	proxy.Delay(write)
	expectTopics := func(want ...string) {
		t.Helper()
		topics, err := kadm.NewClient(b.Direct.Franz(t)).ListTopicsWithInternal(t.Context())
		rig.Check(t, err)
		if got := topics.Names(); !slices.Equal(got, want) {
			t.Errorf("the broker has the topics %q, want %q", got, want)
		}
	}
	look := func(n *rig.Node) {
		for _, command := range []string{"groups list", "groups deleted", "txns list"} {
			run(t, n, strings.Fields(command)...)
		}
		_, err := n.Metrics()
		rig.Check(t, err)
	}

	_, err := rig.Run(t, "check", "--watch", "--upstream", b.Client.Address, "--admin", freeport.Address())
	rig.Check(t, err)
	n := startWatch(b)
	n.AwaitReady()
	look(n)
	expectTopics()

	g := newGroup(t, b, "untouched")
	g.consume(100)
	g.reset(20)
	g.expectChanges(n, "reset 100>20")
	look(n)
	run(t, n, "groups", "describe", g.id)
	run(t, n, "offsets", "undo", g.id, "--dry-run")
	b.RecreateTopic(g.id)
	g.expectChanges(n, "reset 100>20", "offsets-deleted 20>")
	n.Stop()
	expectTopics("__consumer_offsets", g.id)
	if write.Cancel() {
		t.Errorf("kcoord has sent %s", kmsg.NameForKey(write.Key()))
	}
}
