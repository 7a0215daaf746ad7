//go:build browser

package browser

import (
	"flag"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var readme = flag.Bool("readme", false, "let TestQuorum write docs/images/page.png")

// TestQuorum checks the view that the README shows: a quorum, its groups, and a refused commit.
func TestQuorum(t *testing.T) {
	t.Parallel()
	quorum := rig.StartQuorum(rig.Dev(t), rig.Settings{"history.sample.interval.ms": "1000", "group.initial.rebalance.delay.ms": "0"})
	leader := withOrders(t, quorum.Leader())
	leader.produce(leader.client, 1000)
	for group, lag := range map[string]int64{"billing": 4, "shipping": 37, "reports": 310} {
		leader.commitBehind(group, lag)
	}
	for group, members := range map[string]int{"billing": 3, "shipping": 2} {
		for i := range members {
			leader.join(group, fmt.Sprint(group, "-", i+1))
		}
	}
	leader.refuse("reports-1", rig.Member{Group: "reports", Generation: -1}, 3)

	b := newTab(t, leader.Node)
	b.open("/")
	b.see("#totals", `^Groups3 With members2 Members5 .* Refused groups1 QuorumNode \d leads 3 voters$`)
	b.see("#attention", `Group reports needs a cure: .* kcoord groups cure reports `)
	b.see(`#groups tr[data-key$="=billing"]`, `^billing Stable.* kcoord 3 12 \d`)
	b.await(`$$("#quorum .badge").map(e => e.textContent).sort()`, "^leader,voter,voter$")
	b.inspect("now-quorum")
	if *readme {
		b.setScheme("light")
		b.resize(1280, 930)
		b.save("../../../docs/images/page.png", false)
	}
}

// commitBehind commits each partition at a distance from its end.
func (d dev) commitBehind(group string, lag int64) {
	admin := kadm.NewClient(d.client)
	ends, err := admin.ListEndOffsets(d.t.Context(), "orders")
	rig.Check(d.t, err)
	var offsets kadm.Offsets
	ends.Each(func(end kadm.ListedOffset) { offsets.AddOffset(end.Topic, end.Partition, end.Offset-lag, -1) })
	rig.Retry(d.t, "a commit", func() error { return admin.CommitAllOffsets(d.t.Context(), group, offsets) })
}
