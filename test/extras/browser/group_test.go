//go:build browser

package browser

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestGroup resets a group by mistake, and undoes that with the command from the page.
func TestGroup(t *testing.T) {
	d := startDev(t)
	b := newTab(t, d.Node)
	b.open("/")
	first := d.join("billing", "billing-1")
	d.consume(400, first)
	second := d.join("billing", "billing-2")
	d.consume(300, first)
	first.Close()
	second.Close()
	before := d.offset("billing")
	d.resetAsTool("billing", "adminclient-1")
	third := d.join("billing", "billing-3")
	b.see("#groups tbody", "^billing ")
	b.follow("#groups tbody a")
	d.consume(35, third)
	b.see("#attention", `The group was reset by .*adminclient-1.* Since .* kcoord offsets undo billing .* Stop the group's consumers`)
	b.see("#summary", "^StateStable reset ")
	b.see("#history", `reset 3 partitions: [\d,]+ records back\..* adminclient-1 at 127\.0\.0\.1`)
	b.await(`$$("#lanes li > span").map(e => e.textContent)`, `^billing-3 1 member,billing-[12] left,billing-[12] left$`)
	b.see("#lanes .over", "A member joined")
	b.see("#history", "rebalanced .* Generation 2 has 2 members")
	b.await(`[$$("#lag .line").length, $$("#offsets .line").length, $("#offsets .mark .label").textContent]`, "^1,3,reset$")
	b.expect(`$$(".line").every(path => path.getBBox().width > 0 && path.getBBox().height > 0)`, "true")
	b.inspect("group")
	b.follow("#partitions tbody a")
	b.see("#offsets .legend", "^orders 0$")

	third.Close()
	b.eval(`$("#attention .copy").click()`)
	b.see("#attention .copy", "^Copied$")
	command := b.eval(`navigator.clipboard.readText()`)
	if !strings.HasPrefix(command, "kcoord offsets undo billing ") {
		t.Fatalf("the clipboard has %q", command)
	}
	b.resize(380, 800)
	b.expect(`(getSelection().selectAllChildren($("#attention code")), getSelection())`, command)
	b.eval(`getSelection().removeAllRanges()`)
	d.paste(command)
	if after := d.offset("billing"); after != before {
		t.Errorf("the offset is %d after the undo, want %d", after, before)
	}
	b.see("#undo", "^A change of offsets was undone")
	b.expect(`$$("#undo .command, #attention .command").length`, "0")
	b.follow(`#title a[href^="records"]`)
	b.await(offsetsWithTopicID, "^true,true,true$")
}

// offsetsWithTopicID tells for each offset in the view Records whether it has the id of its topic.
const offsetsWithTopicID = `$$("#records tbody tr").map(e => e.textContent).filter(s => s.includes("OffsetCommitValue"))
	.map(s => /"topicId":"(?!A{22})/.test(s))`

func TestRestoreInTheHistory(t *testing.T) {
	d := startDev(t)
	d.produce(d.client, 10)
	d.commit("billing", 7)
	d.admin("offsets", "reset", "billing", "--topic", "orders:0", "--to-offset", "3", "--yes")
	b := newTab(t, d.Node)
	b.open("/group?id=billing")
	b.see("#history code", "^kcoord offsets restore billing --at ")
	d.paste(b.eval(`$("#history code").textContent`))
	b.open("/group?id=billing")
	b.see("#undo", `^Earlier offsets were restored .* 1 partition: 4 records forward\. These are the offsets of 20\S+Z\.`)
	b.expect(`$$("#history .badge").slice(0, 2).map(e => e.textContent)`, "restore,reset")
	b.open("/events")
	b.see("#events tbody", " restore billing .* reset billing ")
}

// TestPartitionsOnPhone has long values in each column.
func TestPartitionsOnPhone(t *testing.T) {
	d := startDev(t)
	d.produce(d.client, 1000)
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "orders", At: 5, LeaderEpoch: -1, Metadata: strings.Repeat("AgAAAYwr", 8)})
	offsets.Add(kadm.Offset{Topic: "orders", Partition: 1, At: 12_345_678_901, LeaderEpoch: -1})
	rig.Retry(t, "a commit", func() error { return kadm.NewClient(d.client).CommitAllOffsets(t.Context(), "billing", offsets) })
	d.join("billing", "consumer-billing-service-7d9f8b6c5d-x2x7q-StreamThread-1")
	b := newTab(t, d.Node)
	b.open("/group?id=billing")
	b.see("#partitions", "12,345,678,901 .* beyond the end .*StreamThread-1")
	b.inspect("group-long-values")
	b.resize(380, 800)
	b.expect(`/12,345,678,901[^]*beyond the end[^]*StreamThread-1/.test($("#partitions").innerText)`, "true")
}

func (d dev) committed() kadm.OffsetResponses {
	offsets, err := kadm.NewClient(d.client).FetchOffsets(d.t.Context(), "billing")
	rig.Check(d.t, err)
	return offsets
}

// consume produces records, and lets a member commit some of them. It returns when the history has a new sample.
func (d dev) consume(records int, member *kgo.Client) {
	conn, err := grpc.NewClient(d.Settings["admin"], grpc.WithTransportCredentials(insecure.NewCredentials()))
	rig.Check(d.t, err)
	defer conn.Close()
	latestSample := func() int64 {
		resp, err := adminpb.NewHistoryClient(conn).ListGroupEvents(d.t.Context(), &adminpb.ListGroupEventsRequest{Group: "billing", Kinds: []string{"progress"}})
		rig.Check(d.t, err)
		if events := resp.GetEvents(); len(events) > 0 {
			return events[len(events)-1].GetAtMs()
		}
		return 0
	}
	previous := latestSample()
	d.produce(d.client, 280)
	ends, err := kadm.NewClient(d.client).ListEndOffsets(d.t.Context(), "orders")
	rig.Check(d.t, err)
	committed, next := d.committed(), map[int32]kgo.EpochOffset{}
	for p, end := range ends["orders"] {
		step := int64(records) + int64(records)*int64(p)/2
		next[p] = kgo.EpochOffset{Epoch: -1, Offset: min(committed["orders"][p].At+step, end.Offset)}
	}
	rig.Retry(d.t, "a member's commit", func() (err error) {
		member.CommitOffsetsSync(d.t.Context(), map[string]map[int32]kgo.EpochOffset{"orders": next},
			func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, failure error) {
				if err = failure; err == nil {
					err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
				}
			})
		return err
	})
	rig.Await(d.t, "a sample", func() bool { return latestSample() > previous })
}
