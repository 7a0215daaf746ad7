package suggest

import (
	"slices"
	"testing"
)

func TestNearest(t *testing.T) {
	known := []string{"shipping", "shopping", "Billing", "billing", "app-2", "app-1", "g1"}
	for range 2 {
		for name, want := range map[string]string{
			"shippng": "shipping", "hsippign": "shipping", "SHOPPING": "shopping", "billing": "billing", "app-3": "app-1",
			"g2": "", "ship": "", "": "", "xxxpping": "",
		} {
			if got := Nearest(name, slices.Values(known)); got != want {
				t.Errorf("%q: got %q, want %q", name, got, want)
			}
		}
		slices.Reverse(known)
	}
}
