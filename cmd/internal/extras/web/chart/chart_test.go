package chart

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"testing"
	"time"
)

func labels(ticks []Tick) string {
	var all []string
	for _, t := range ticks {
		all = append(all, t.Label)
	}
	return fmt.Sprint(all)
}

func TestLabels(t *testing.T) {
	steps := func(low, high int64) Plot {
		return Steps(Axis{To: 100}, []Line{{Points: []Point{{At: 0, Value: low}, {At: 50, Value: high}}}})
	}
	for want, got := range map[string][]Tick{
		"[0 1]":               steps(0, 0).Y,
		"[0 5k 10k 15k]":      steps(7, 12_345).Y,
		"[1M 1.2M 1.4M 1.6M]": steps(1_000_000, 1_500_000).Y,
		"[7,000,000,000 7,000,000,005 7,000,000,010]": steps(7_000_000_001, 7_000_000_009).Y,
		"[0 s 2 min 4 min]":                           Area(Axis{To: 100}, Line{Points: []Point{{Value: 200}}}, true).Y,
		"[00:10 00:20 00:30 00:40 00:50]":             Axis{To: time.Hour.Milliseconds()}.Ticks(),
		"[Jan 6 Jan 11 Jan 16 Jan 21 Jan 26]":         Axis{To: 30 * day.Milliseconds()}.Ticks(),
	} {
		if labels(got) != want {
			t.Errorf("got %s, want %s", labels(got), want)
		}
	}
}

func TestPaths(t *testing.T) {
	line := Line{"t", []Point{{At: 0, Value: 1}, {At: 20, Value: 2}, {At: 40, IsGap: true}, {At: 60, Value: 0}, {At: 200, Value: 0}}}
	if got, want := Steps(Axis{To: 100}, []Line{line}).Paths[0].Line, "M0.00 50.00V50.00H20.00V0.00H40.00M60.00 100.00V100.00H100.00V100.00"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	p := Area(Axis{To: 100}, line, false)
	if want := "M0.00 50.00L0.00 50.00L20.00 0.00M60.00 100.00L60.00 100.00L100.00 100.00"; p.Paths[0].Line != want || p.Summary != "t: first 1, last 0, lowest 0, highest 2." {
		t.Errorf("got %s and %q", p.Paths[0].Line, p.Summary)
	}
}

// TestAnyOffsetsFit uses offsets that only a broken client commits.
func TestAnyOffsetsFit(t *testing.T) {
	extremes := []int64{math.MinInt64, -5, 0, math.MaxInt64 - 1, math.MaxInt64}
	for _, a := range extremes {
		for _, b := range extremes {
			p := Steps(Axis{To: 100}, []Line{{Points: []Point{{At: 0, Value: a}, {At: 50, Value: b}}}})
			for _, number := range regexp.MustCompile(`[^MHV ]+`).FindAllString(p.Paths[0].Line, -1) {
				if f, err := strconv.ParseFloat(number, 64); err != nil || !(f >= -0.1 && f <= 100.1) || len(p.Y) > 6 {
					t.Errorf("%d and %d: path %s, labels %s", a, b, p.Paths[0].Line, labels(p.Y))
				}
			}
		}
	}
}

func TestMarksDoNotOverlap(t *testing.T) {
	var got []string
	for _, m := range (Axis{To: 1000}).Marks([]Event{{At: 990, Label: "a"}, {At: 500, Label: "b"}, {At: 500, Label: "c"}, {At: 490, Label: "d"}}) {
		got = append(got, fmt.Sprint(m.X, m.Label, m.IsLabelLeft))
	}
	if want := "[99.00%atrue 50.00%bfalse 49.00%false]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
