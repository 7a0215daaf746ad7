package restore

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// parseChanges reads changes like "a@100:log": the group, the millisecond and the cause.
func parseChanges(text string) (changes []GroupChange) {
	causes := map[string]history.Event{
		"log":    {Kind: history.Reset, Source: history.BrokerLog},
		"back":   {Kind: history.Reset, Source: history.BrokerLog},
		"poll":   {Kind: history.Reset, Source: history.BrokerPoll},
		"maybe":  {Kind: history.SingleCommit, Doubt: history.Possible},
		"repair": {Kind: history.Reset, Detail: history.RestoreReason(time.Unix(1, 0)), By: history.Actor{Command: history.Command{ID: 3, Groups: 2}}},
		"expiry": {Kind: history.GroupExpired},
		"many":   {Kind: history.Reset, By: history.Actor{Command: history.Command{ID: 1, Groups: 9}}},
		"again":  {Kind: history.Reset, By: history.Actor{Command: history.Command{ID: 4, Groups: 9}}},
		"one":    {Kind: history.Reset, By: history.Actor{Command: history.Command{ID: 2, Groups: 1}}},
	}
	for word := range strings.FieldsSeq(text) {
		group, rest, _ := strings.Cut(word, "@")
		at, name, _ := strings.Cut(rest, ":")
		c := GroupChange{Group: group, Event: causes[name], IsSelected: true, looksLikeUndo: name == "back"}
		c.At = time.UnixMilli(number(at))
		changes = append(changes, c)
	}
	return changes
}

func TestChooseLatest(t *testing.T) {
	for text, want := range map[string]string{
		"a@0:many x@1:one y@2:log b@60000:many":     "[a b], 1 nearby",
		"y@0:log a@1:many b@2:many":                 "[a b], 1 nearby",
		"y@0:log a@1:many z@2:log":                  "no author",
		"a@0:many y@1:log z@2:log":                  "no author",
		"a@0:many x@1000:one":                       "[a], 0 nearby",
		"a@0:many b@1:many a@5000:repair":           "was a restore",
		"a@0:many b@1:many a@5000:back":             "[a b], 0 nearby, 0 later",
		"a@0:many b@360000:again":                   "[b], 1 nearby",
		"a@0:many a@360000:again":                   "[a], 0 nearby",
		"a@0:one":                                   "[a], 0 nearby",
		"x@0:log a@1000:log b@1100:log y@2100:log":  "[a b], 2 nearby",
		"a@0:log x@10:log a@20:log b@30:log":        "[a b], 0 nearby",
		"a@0:many x@500:expiry y@501:expiry":        "[a], 0 nearby",
		"a@0:many x@9000000:one":                    "much older",
		"a@0:log b@10:log c@2000:log d@2010:log":    "pauses",
		"x@0:many a@1000:log b@2000:log":            "pauses",
		"a@0:log b@2000:log":                        "no command",
		"a@0:poll b@0:poll":                         "polls",
		"a@0:maybe b@1:maybe":                       "ordinary",
		"a@0:many b@1:many a@5000:back b@5001:back": "be an undo",
	} {
		c := ChooseLatest(Batches(parseChanges(text)))
		got := c.Unclear
		for _, b := range c.Batches {
			got += fmt.Sprintf("%v, %d nearby, %d later", b.Groups(), len(c.Nearby), len(c.Later))
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestChooseByTime(t *testing.T) {
	const text = "x@0:log a@1100:log e@1150:expiry b@1200:log y@2200:log"
	for _, c := range []Choice{
		ChooseAt(Batches(parseChanges(text)), time.UnixMilli(1200)),
		ChooseBetween(parseChanges(text), time.UnixMilli(1100), time.UnixMilli(1200)),
	} {
		if len(c.Batches) != 1 || !slices.Equal(c.Batches[0].Groups(), []string{"a", "b"}) {
			t.Errorf("got %+v", c)
		}
	}
}

func TestUndoChosenDoesOnlyTheRest(t *testing.T) {
	const chosen = "20 reset@op a:5>50; 40 reset@op a:50>90"
	a := Partition{Topic: "a"}
	for later, want := range map[string]string{
		"":                                       "5",
		"; 60 undo@op a:90>5":                    "done",
		"; 60 undo@op a:90>8":                    "done",
		"; 60 undo@op a:90>50":                   "5",
		"; 60 undo@op a:90>5; 80 undo@op a:5>90": "5",
		"; 60 undo@op a:90>5; 80 reset@op a:5>70":         "done",
		"; 60 reset@broker a:90>5":                        "done",
		"; 60 reset@broker a:90>5; 80 sample a:>90":       "5, changed again",
		"; 60 reset@broker a:90>5; 80 reset@check a:5>90": "5",
		"; 60 undo@op a:90>5; 80 reset@check a:5>90":      "done",
		"; 60 reset@broker a:90>5; 80 sample a:>30":       "done",
		"; 60 reset@op a:90>70":                           "5, changed again",
		"; 60 reset@op a:90>70; 80 undo@op a:70>90":       "5",
	} {
		events := parse(chosen + later)
		current := map[Partition]int64{a: events[len(events)-1].Changes[0].After.Offset}
		r, again := UndoChosen(events, []time.Time{events[0].At, events[1].At}, func(Partition) bool { return true }, current)
		got := "done"
		if target, has := r.Targets[a]; has {
			got = fmt.Sprint(target.Offset)
		}
		if again != nil {
			got += ", changed again"
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", later, got, want)
		}
	}
}

func TestUndoChosenSkipsRewindsThatWereMadeUp(t *testing.T) {
	for text, want := range map[string]string{
		"20 rewind a:50>40; 40 rewind a:90>80":   "kept:a",
		"20 rewind a:50>40; 40 reset@op a:60>99": "a=60",
		"20 rewind a:50>40; 40 reset@op a:45>99": "a=50",
	} {
		events := parse(text)
		r, _ := UndoChosen(events, []time.Time{events[0].At, events[1].At}, func(Partition) bool { return true }, map[Partition]int64{{Topic: "a"}: 99})
		if got := format(r); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
