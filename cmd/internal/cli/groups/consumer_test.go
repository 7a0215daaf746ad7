package groups

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/text/table"
)

func orders(partitions ...int32) []*adminpb.TopicPartitions {
	return []*adminpb.TopicPartitions{{Topic: "orders", Partitions: partitions}}
}

// reconciling returns a consumer group in which each member has its own subscription, and must revoke a partition. The
// last member has had to do so the longest.
func reconciling(members int32) *adminpb.DescribedGroup {
	g := &adminpb.DescribedGroup{Group: "g", Type: "consumer", State: "Reconciling", Protocol: "uniform", Generation: 7, AssignmentEpoch: proto.Int32(7)}
	for i := range members {
		g.Members = append(g.Members, &adminpb.Member{
			MemberId: fmt.Sprintf("m\x1b%d", i), ClientId: "c\n", ClientHost: "/10.0.0.7", Assignment: orders(2*i, 2*i+1),
			Consumer: &adminpb.ConsumerMember{
				Epoch: 6, SubscribedTopics: strings.Split("abcdefgh", ""), SubscribedRegex: fmt.Sprintf("\x1b%d.*", i), TargetAssignment: orders(2 * i),
				Revocation: &adminpb.Revocation{Partitions: orders(2*i + 1), SinceMs: int64(members - i), DeadlineMs: proto.Int64(300_000)},
			},
		})
	}
	return g
}

// TestLargeConsumerGroup checks that the summary of a large group is short, and that names stay text.
func TestLargeConsumerGroup(t *testing.T) {
	g := reconciling(1000)
	var text strings.Builder
	text.WriteString(formatDetails(g, time.UnixMilli(60_000)))
	if lines := strings.Count(text.String(), "\n"); lines > 40 {
		t.Errorf("the summary has %d lines", lines)
	}
	for _, want := range []string{`  subscription     a, b, c, d, e, 3 other topics, regex \x1b0.* (1 member)`, "995 more", "and 995 other members", `
The rebalance waits for 1000 members to revoke partitions:
  member           m\x1b999
  client           c\n at /10.0.0.7
  must revoke      orders 1999
  since            1970-01-01T00:00:00.001Z, for 1m0s
  will be fenced   1970-01-01T00:05:00.000Z, in 4m0s
`} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%q is not in\n%s", want, &text)
		}
	}
	if err := memberTable(g, true).Print(&text, table.Style{}); err != nil || strings.Contains(text.String(), "\x1b") {
		t.Errorf("error %v, or a name is not escaped", err)
	}
}

// TestWatchNamesStuckMemberOnce also checks that a rebalance without a known cause is reported when it ends.
func TestWatchNamesStuckMemberOnce(t *testing.T) {
	before, after := reconciling(1), reconciling(1)
	for _, g := range []*adminpb.DescribedGroup{before, after} {
		g.State, g.Members[0].Consumer.Revocation = "Stable", nil
	}
	after.Members[0].Assignment = orders(0)
	var changes groupChanges
	changes.next(before, time.UnixMilli(0))
	if got := changes.next(reconciling(1), time.UnixMilli(1)) + changes.stuck(time.UnixMilli(9000)); got != "" {
		t.Errorf("a short wait: %s", got)
	}
	if got := changes.stuck(time.UnixMilli(11_000)); !strings.Contains(got, "must revoke      orders 1\n") {
		t.Errorf("a long wait: %q", got)
	}
	if got := changes.stuck(time.UnixMilli(12_000)); got != "" {
		t.Errorf("the same wait again: %s", got)
	}
	want := `1970-01-01T00:00:13.000Z  Stable, consumer protocol, epoch 7, uniform, members: 1
  changed  m\x1b0  orders 0, had orders 0-1
`
	if got := changes.next(after, time.UnixMilli(13_000)); got != want {
		t.Errorf("the end of the rebalance: %s", got)
	}
}
