package cli

import (
	"strings"
	"testing"
)

func TestAddFlags(t *testing.T) {
	for _, want := range []string{ // + marks the place of the flags
		"kcoord groups cure billing+",
		"kcoord offsets undo 'a b' --event 2026-01-02T03:04:05.678Z --yes+",
		"kcoord offsets set+ billing orders:0=1 orders:1=2",
		"1. Cure the group: kcoord groups cure billing+\n2. Start it.",
		"run `kcoord groups restore billing+`, or see kcoord txns list+.",
		"kcoord groups describe+ shows them.",
		"2. Run kcoord groups cure billing+\n3. Start it.",
		"wait until you run kcoord txns commit+ or\n  kcoord txns\n  abort+ --in-doubt.",
		"the broker's id can't move (kcoord txns quarantined+), so it's stuck",
		"To undo the upgrade, run kcoord downgrade --to 4.0-IV3+.",

		"kcoord groups describe 'kcoord txns list'+",
		"kcoord offsets set+ 'x: kcoord status' a:0=1 b:0=1",
		`group "a\" kcoord groups list" is empty`,
		"kcoord check --config a.yaml",
		"kcoord downgrade restore checkpoint, kcoord downgrade --source BROKER --to 3.9, or kcoord quorum recover",
		"kcoord waits",
	} {
		if got := AddFlags(strings.ReplaceAll(want, "+", ""), "--admin a:1"); got != strings.ReplaceAll(want, "+", " --admin a:1") {
			t.Errorf("%q, want the flags at + in %q", got, want)
		}
	}
}
