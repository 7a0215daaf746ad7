//go:build browser

package browser

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestWatch opens each view of a kcoord watch, and restores a deleted group of the broker with the command from the page.
func TestWatch(t *testing.T) {
	t.Parallel()
	broker := rig.Dev(t)
	d := withOrders(t, broker.Dev)
	topic := strings.Repeat("com.example.payments.", 6) + "v1"
	rig.Check(t, d.CreateTopic(topic))
	d.produce(d.client, 10)
	d.commit("billing", 7)
	d.commit("ledger", 10) // where the transaction begins
	rig.Check(t, d.Commit("ledger", topic, 0))
	d.join("ledger", "reader")
	d.begin("payments-0", "writer")
	watch := rig.NewWatch(broker, rig.Settings{"history.sample.interval.ms": "1000"})
	watch.Start()
	watch.AwaitReady()

	b := newTab(t, watch)
	check := func(view string) {
		t.Helper()
		b.inspect(view)
		b.expect(`/ take |bootstrap|quorum/i.test(document.body.innerText)`, "false")
	}
	b.open("/")
	b.see("#totals", "^Groups2 .* Open transactions1$")
	check("watch-now")
	b.follow(`#groups a[href$="=ledger"]`)
	b.see("#members", "reader at 127")
	b.see("#partitions", topic+" 1 partition, .* orders 3 partitions, ")
	check("watch-group")
	b.expect(`$$('a[href^="records"]').length`, "0")
	b.open("/transactions")
	b.see("#open tbody", "^payments-0 Ongoing .* in orders 0-2 Blocks these groups if they use read_committed: ledger ")
	check("watch-transactions")
	b.follow("#open tbody a")
	b.see("#summary", "^StateOngoing ")
	b.open("/versions")
	b.see("#watches-only", "only watches")
	check("watch-versions")
	b.open("/records?group=ledger")
	b.see("#absent", "stores none of Kafka's records")

	b.open("/group?id=billing")
	b.see("#partitions", "orders .* 0 7 ")
	b.see("#summary", `Coordinator ?broker \d`)
	_, err := kadm.NewClient(d.client).DeleteGroup(t.Context(), "billing")
	rig.Check(t, err)
	b.see("#undo", `^The group was deleted \d+ s ago by an unknown client\..* kcoord groups restore billing `)
	check("watch-group-deleted")
	d.paste(b.eval(`$("#undo code").textContent`))
	if offset := d.offset("billing"); offset != 7 {
		t.Errorf("the offset is %d, want 7", offset)
	}

	broker.Dev.Kill()
	b.open("/")
	b.see("#attention", "has no broker: the broker does not respond")
	b.expect(`/still listing|waiting for the broker|Nothing needs attention/.test(document.body.innerText)`, "false")
}
