package restore

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// TestMistakes lists the second of each mistake. An asterisk marks the one that Undo chooses, and an exclamation
// mark one whose undo may skip records.
func TestMistakes(t *testing.T) {
	const twice = "100 reset@op a:90>30; 200 reset@op a:30>10"
	for text, want := range map[string]string{
		twice:                           "200* 100",
		twice + "; 300 undo@op a:10>30": "100",
		twice + "; 300 undo@op a:10>90": "",
		twice + "; 300 undo@op a:10>30; 400 undo@op a:30>90":                    "",
		"100 reset@op a:90>30; 200 undo@op a:30>90; 300 undo@op a:90>30":        "",
		"100 reset@op a:90>30 b:90>30; 200 undo@op a:30>90":                     "100",
		"100 reset@op a:90>30; 200 undo@op a:30>95":                             "", // the log begins at 95
		"100 reset@op a:90>30; 200 single a:30>40":                              "100",
		"100 reset@op a:90>30; 100 reset@op b:90>30":                            "100* 100",
		"5 reset@op a:90>30":                                                    "",
		"100 reset@op a:->30; 200 undo@op a:30>-":                               "",
		"100 delete@op a:90>-":                                                  "100*",
		"100 deleted@op a:90>-":                                                 "100*",
		"100 deleted@op a:90>-; 200 reset@op a:->50":                            "",
		"100 deleted@op a:90>-; 200 reset@op a:->500":                           "100",
		"100 reset@op a:90>900; 200 reset@op a:900>90":                          "",
		"5 reset@op a:90>900; 200 reset@op a:950>90":                            "",
		"5 reset@op a:0>900; 200 reset@op a:950>0":                              "200*",
		"100 reset@op a:90>900; 200 restore@op a:950>80":                        "",
		"100 reset@op a:90>500; 200 reset@op a:500>0":                           "100",
		"100 reset@op a:90>500; 200 reset@op a:500>900":                         "100",
		"100 reset@op a:90>500; 200 reset@op a:500>0; 300 undo@op a:0>90":       "",
		"100 reset@op a:90>500; 200 reset@op a:500>0 b:5>0":                     "200*! 100",
		"100 reset@op a:90>0; 200 reset@op a:20>500":                            "200* 100",
		"100 reset@op a:90>500; 200 reset@op a:500>900; 300 undo@op a:900>500":  "100",
		"100 reset@op a:90>500; 200 reset@op a:500>0; 300 undo@op a:0>500":      "100",
		"100 delete@op a:90>-; 200 reset@op a:->500; 300 undo@op a:500>-":       "100",
		"100 reset@op a:90>500; 200 undo@op a:500>95":                           "",
		"100 reset@op a:90>500; 200 undo@op a:500>90; 300 undo@op a:90>500":     "300*",
		"5 reset@op a:90>500; 200 reset@op a:500>0":                             "200*!",
		"5 reset@op a:90>91; 200 reset@op a:500>0":                              "200*",
		"100 jump a:90>500; 200 reset@op a:600>80":                              "200* 100",
		"100 jump? a:0>500; 200 reset@op a:600>0":                               "200*",
		"100 jump a:90>500; 200 undo@op a:600>200":                              "",
		"100 reset@op a:300>301; 200 reset@op a:1800>0":                         "200* 100",
		"100 newer a:10>50":                                                     "",
		"100 reset? a:90>500":                                                   "",
		"100 reset@op a:90>500; 200 single a:550>900; 300 undo@op a:900>550":    "100",
		"100 reset@op a:90>0 b:90>0; 200 sample b:>95; 300 undo@op a:0>90":      "",
		"100 reset@op a:->500; 200 reset@op a:500>0":                            "200*",
		"100 reset@op a:90>500; 200 restore@op a:500>700; 300 reset@op a:700>0": "200! 100",
		"100 jump a:90>500; 200 reset@op a:600>900; 300 reset@op a:900>0":       "200 100",
		"100 drop a:90>-; 200 expire b:90>-; 300 expired c:90>-":                "300* 200",

		"100 deleted@plan a:90>-":                                              "",
		"100 delete@plan a:90>-; 200 undo@plan a:10>90":                        "",
		"100 reset@plan a:90>- b:90>0":                                         "",
		"100 reset@plan a:90>500; 200 reset@op a:500>0":                        "200*!",
		"100 reset@op a:90>500; 200 reset@plan a:500>600":                      "100",
		"100 reset@plan a:90>0; 200 undo@op a:0>90":                            "",
		"100 delete@plan a:90>-; 200 reset@op a:->500; 300 reset@op a:500>900": "300*",
	} {
		events, current := parse(text), map[Partition]int64{}
		for _, e := range events {
			for _, c := range e.Changes {
				current[partitionOf(c)] = c.After.Offset
				if c.After.Offset == history.None {
					delete(current, partitionOf(c))
				}
			}
		}
		var got []string
		for _, m := range Mistakes(events, time.Unix(10, 0), current) {
			got = append(got, fmt.Sprint(m.Reverses.At.Unix()))
			if m.IsDefault {
				got[len(got)-1] += "*"
			}
			if m.MaySkip {
				got[len(got)-1] += "!"
			}
			if isFound := UndoAt(events, m.Reverses.At, current).Reverses.At.Equal(m.Reverses.At); isFound != m.HasUniqueTime {
				t.Errorf("%s: UndoAt finds %v: %t", text, m, isFound)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q, not %q", text, got, want)
		}
		undo := Undo(events, current)
		events = dismissAll(events, current)
		if left := Mistakes(events, time.Unix(10, 0), current); len(left) > 0 {
			t.Errorf("%s: a dismissal leaves %v", text, left)
		}
		if got := Undo(events, current); !maps.Equal(got.Targets, undo.Targets) {
			t.Errorf("%s: after a dismissal, the undo sets %v, not %v", text, got.Targets, undo.Targets)
		}
	}
}

func dismissAll(events []history.Event, current map[Partition]int64) []history.Event {
	dismissal := history.Event{Kind: history.Dismissal}
	for _, m := range Mistakes(events, time.Unix(10, 0), current) {
		dismissal.Dismisses = append(dismissal.Dismisses, m.Events...)
	}
	return applyDismissals(append(events, dismissal))
}

// TestDismissalHidesNoLaterMistake dismisses the first event. The second one may have the same time, or an earlier one.
func TestDismissalHidesNoLaterMistake(t *testing.T) {
	for _, text := range []string{
		"100 reset@op a:90>500; 200 reset@op a:500>900",
		"100 reset@op a:90>30; 100 reset@op a:30>10",
		"100 reset@op a:90>30; 50 reset@op a:30>10",
		"100 rewind a:90>30; 101 rewind b:90>30", // they form one change
	} {
		events := parse(text)
		for i := range events {
			events[i].SetPlace(events[i].At, uint64(i))
		}
		events = applyDismissals(append(events, history.Event{Kind: history.Dismissal, Dismisses: []history.EventID{events[0].ID()}}))
		if found := Mistakes(events, time.Unix(10, 0), nil); len(found) != 1 || !slices.Contains(found[0].Events, events[1].ID()) {
			t.Errorf("%s: the mistakes are %v", text, found)
		}
	}
}

// The reset continues the skip in one partition, and is a mistake of its own in the other.
func TestDismissalEndsOnlyItsMistake(t *testing.T) {
	events := parse("100 reset@op a:90>500; 200 reset@op a:500>900 b:90>10")
	for i := range events {
		events[i].SetPlace(events[i].At, uint64(i))
	}
	both := Mistakes(events, time.Unix(10, 0), nil)
	skip := slices.IndexFunc(both, func(m Mistake) bool { return slices.Contains(m.Events, events[0].ID()) })
	events = applyDismissals(append(events, history.Event{Kind: history.Dismissal, Dismisses: both[skip].Events}))
	if left := Mistakes(events, time.Unix(10, 0), nil); len(both) != 2 || len(left) != 1 {
		t.Errorf("the mistakes were %v, and are %v", both, left)
	}
}
