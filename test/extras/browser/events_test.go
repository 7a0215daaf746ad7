//go:build browser

package browser

import (
	"fmt"
	"testing"
)

func TestEvents(t *testing.T) {
	d := startDev(t)
	d.produce(d.client, 100)
	for i := range 12 {
		d.commit(fmt.Sprint("group-", i), 50)
	}
	d.admin("offsets", "reset", "--all-groups", "--topic", "orders", "--to-earliest", "--yes")
	d.join("billing", "billing-1").Close()
	b := newTab(t, d.Node)
	b.open("/events")
	b.see("#events", `rebalanced billing 2 times since .* reset 12 groups`)
	d.admin("groups", "delete", "group-3", "--yes")
	b.see("tbody tr", `group deleted group-3 `)
	b.inspect("events")

	b.press("/")
	b.press("7")
	b.navigate(func() { b.press("Enter") })
	b.see("tbody tr", `reset group-7 .*50 records back`)
	b.follow(`tbody a`)
	b.see("h1", "^Groups group-7$")
}
