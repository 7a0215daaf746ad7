//go:build browser

package browser

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/rig"
)

var readme = flag.Bool("readme", false, "let TestGroup run for longer, and write docs/page.png")

// TestGroup resets a group by mistake, and undoes that with the command from the page.
func TestGroup(t *testing.T) {
	d := startDev(t)
	rounds := 1
	if *readme {
		rounds = 14
	}
	b := newTab(t, d.Node)
	b.open("/")
	first := d.join("billing", "billing-1")
	d.consume(rounds, 1050, first)
	second := d.join("billing", "billing-2")
	d.consume(rounds, 1050, first, second)
	first.Close()
	second.Close()
	before := d.committed()
	d.paste("SUDO_USER=alice kcoord offsets reset billing --all-topics --to-earliest --admin " + d.Settings["admin"])
	third := d.join("billing", "billing-3")
	b.see("#groups tbody", "^billing ")
	b.follow("#groups tbody a")
	d.consume(rounds, 115*rounds, third)
	b.see("#undo", `^Offsets were reset \d+ s ago by alice at 127\.0\.0\.1\. 3 partitions: [\d,]+ records back\..* Stop the group's consumers`)
	b.await(`$$("#lanes li > span").map(e => e.textContent)`, `^billing-3-\S+,billing-[12]-\S+ left,billing-[12]-\S+ left$`)
	b.see("#lanes .over", "A member left")
	b.see("#history", "rebalanced .* Generation 2 has 2 members")
	b.await(`[$$("#lag .line").length, $$("#offsets .line").length, $("#offsets .mark .label").textContent]`, "^1,3,reset$")
	b.expect(`$$(".line").every(path => path.getBBox().width > 0 && path.getBBox().height > 0)`, "true")
	if *readme {
		b.saveReadme()
	}
	b.inspect("group")
	b.follow("#partitions tbody a")
	b.see("#offsets .legend", "^orders 0$")

	third.Close()
	b.eval(`$("#undo .copy").click()`)
	b.see("#undo .copy", "^Copied$")
	command := b.eval(`navigator.clipboard.readText()`)
	if !strings.HasPrefix(command, "kcoord offsets undo billing ") {
		t.Fatalf("the clipboard has %q", command)
	}
	d.paste(command)
	if after := d.committed(); after < before {
		t.Errorf("the offsets add up to %d after the undo, want at least %d", after, before)
	}
	b.see("#undo", "Cause: undo")
}

// committed returns the sum of the group's offsets.
func (d dev) committed() (sum int64) {
	offsets, err := kadm.NewClient(d.client).FetchOffsets(d.t.Context(), "billing")
	rig.Check(d.t, err)
	offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
	return sum
}

// consume lets each member commit up to some records in each round. A round ends when the history has a new sample.
func (d dev) consume(rounds, records int, members ...*kgo.Client) {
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
	for round := range rounds {
		previous := latestSample()
		d.produce(d.client, 200+round*37%90)
		for _, m := range members {
			rig.Retry(d.t, "a member's commit", func() error {
				for read, fetches := 0, m.PollRecords(d.t.Context(), records); fetches.NumRecords() > 0; fetches = m.PollRecords(nil, records-read) { //nolint:staticcheck // nil: do not wait
					if read += fetches.NumRecords(); read >= records {
						break
					}
				}
				return m.CommitUncommittedOffsets(d.t.Context())
			})
		}
		rig.Await(d.t, "a sample", func() bool { return latestSample() > previous })
	}
}

func (b *tab) saveReadme() {
	const file = "../../docs/page.png"
	b.setScheme("light")
	b.resize(1280, 1000)
	b.save(file, false)
	if info, err := os.Stat(file); err != nil || info.Size() >= 200_000 {
		b.t.Errorf("%s must be smaller than 200 kB: %v", file, err)
	}
}
