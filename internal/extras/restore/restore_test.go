package restore

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/model/history"
)

var kinds = map[string]history.Kind{
	"commit": history.Committed, "sample": history.Progress, "reset": history.Reset, "rewind": history.Rewind, "delete": history.OffsetsDeleted, "drop": history.OffsetsDeleted,
	"undo": history.Reset, "newer": history.Reset, "restore": history.Reset, "jump": history.Jump, "single": history.SingleCommit, "expire": history.OffsetsExpired, "deleted": history.GroupDeleted, "expired": history.GroupExpired, "taken": history.Taken, "given": history.GivenBack,
}

func number(s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return history.None
	}
	return n
}

// parse reads events like "20 reset@bob a:5~12>0 b:->3; 30 sample a:>4": the second, the kind with the user, and for each
// topic the offsets before and after. ~12 is the second of the commit, and ~12? one that cannot be trusted. "drop" deletes a
// topic, "*3" is a count, and "reset?" is doubtful. The user "op" runs kcoord's commands.
func parse(text string) (events []history.Event) {
	for line := range strings.SplitSeq(text, ";") {
		words := strings.Fields(line)
		kind, count, _ := strings.Cut(words[1], "*")
		kind, user, _ := strings.Cut(kind, "@")
		kind, isLikely := strings.CutSuffix(kind, "?")
		e := history.Event{At: time.Unix(number(words[0]), 0), Kind: kinds[kind], By: history.Actor{ClientID: "client-" + user}, Count: int(max(number(count), 0))}
		switch {
		case kind == "drop", kind == "newer":
			e.By = history.Actor{}
		case user == "op":
			e.By = history.Actor{User: user}
		case user == "plan":
			e.By = history.Actor{User: user, Command: history.Command{ID: e.At.Unix(), Groups: 1}}
		case user == "broker":
			e.By, e.Source = history.Actor{}, history.BrokerLog
		case user == "check": // the coordinator differs from the log
			e.By, e.Source, e.Since = history.Actor{}, history.BrokerPoll, e.At.Add(-time.Second)
		case isLikely:
			e.Doubt, e.Standing = history.Likely, history.Suspicion
		case kind == "single":
			e.Doubt, e.Standing = history.Possible, history.Suspicion
		}
		e.IsCommit = user != "op" && user != "plan" && (kind == "reset" || kind == "single")
		e.Detail = map[string]string{"drop": history.TopicDeleted.Phrase(), "undo": history.Undone.Phrase(), "newer": history.NewerAtBroker.Phrase(), "restore": history.RestoreReason(e.At)}[kind]
		for _, word := range words[2:] {
			topic, move, _ := strings.Cut(word, ":")
			before, after, _ := strings.Cut(move, ">")
			before, committed, hasTime := strings.Cut(before, "~")
			c := history.Change{Topic: topic, Before: history.Position{Offset: number(before)}, After: history.Position{Offset: number(after)}}
			if hasTime {
				committed, isFalse := strings.CutSuffix(committed, "?")
				c.Before.Committed, c.IsDated = time.Unix(number(committed), 0), !isFalse
			}
			e.Changes = append(e.Changes, c)
		}
		events = append(events, e)
	}
	return events
}

func format(r Result) string {
	var words []string
	for _, p := range slices.SortedFunc(maps.Keys(r.Targets), Partition.Compare) {
		if r.Targets[p].IsStart {
			words = append(words, p.Topic+"=start")
		} else {
			words = append(words, fmt.Sprint(p.Topic, "=", r.Targets[p].Offset))
		}
	}
	for _, e := range r.Candidates {
		words = append(words, fmt.Sprint("maybe:", e.At.Unix()))
	}
	if r.Nearby.Kind != 0 {
		words = append(words, fmt.Sprint("nearby:", r.Nearby.At.Unix()))
	}
	for _, p := range r.Continued {
		words = append(words, "continued:"+p.Topic)
	}
	for _, p := range slices.Concat(r.CaughtUp, r.Created, r.Unknown) {
		words = append(words, "kept:"+p.Topic)
	}
	return strings.Join(words, " ")
}

func TestRules(t *testing.T) {
	at50 := func(events []history.Event, current map[Partition]int64) Result {
		return At(events, time.Unix(50, 0), current)
	}
	event2 := func(events []history.Event, current map[Partition]int64) Result {
		return UndoAt(events, time.Unix(2, 0), current)
	}
	for _, c := range []struct {
		name                  string
		rule                  func([]history.Event, map[Partition]int64) Result
		events, current, want string
	}{
		{"undo: no change", Undo, "1 sample a:>5; 2 taken a:->5", "a=5", ""},
		{"undo: only the latest", Undo, "1 reset a:9>5 b:9>5; 2 reset a:5>0", "a=0 b=5", "a=5"},
		{"undo: a request for each topic", Undo, "1 reset a:9>0; 8 reset b:7>0; 15 reset c:6>0", "a=0 b=0 c=0", "a=9 b=7 c=6"},
		{"undo: after a pause", Undo, "1 reset a:9>0; 12 reset b:7>0", "a=0 b=0", "b=7 nearby:1"},
		{"undo: another operator", Undo, "1 reset@ann a:9>0; 2 reset@bob b:7>0", "a=0 b=0", "b=7 nearby:1"},
		{"undo: two commands", Undo, "1 reset@op a:9>0; 2 reset@op b:7>9", "a=0 b=9", "b=7 nearby:1"},
		{"undo: another client in between", Undo, "1 reset a:9>0; 2 single@bob c:1>2; 3 reset b:7>0", "a=0 b=0 c=2", "a=9 b=7"},
		{"undo: one request of a tool is small", Undo, "1 reset? a:2>90; 2 single b:7>8", "a=90 b=8", "a=2 b=7"},
		{"undo: members jump one after the other", Undo, "1 jump@ann a:2>90; 200 jump@bob b:3>90", "a=90 b=90", "a=2 b=3"},
		{"undo: a doubtful change alone", Undo, "1 reset@op a:->1; 60 jump? a:2>90", "a=90", "a=2"},
		{"undo: a doubtful change after another", Undo, "1 reset a:1>5; 2 reset a:5>9; 60 jump? a:20>90", "a=90", "maybe:2 maybe:60"},
		{"undo: a doubtful change before another", Undo, "1 jump? a:1>50; 60 reset a:60>90", "a=90", "a=60"},
		{"undo: perhaps no change at all", Undo, "1 single a:1>5", "a=5", "maybe:1"},
		{"undo: a late commit does not hide a reset", Undo, "1 reset a:2>90; 60 rewind? a:95>93", "a=99", "a=2 continued:a"},
		{"undo: the rest of a change", Undo, "1 reset a:2>90 b:3>90; 60 undo@op a:90>2", "a=2 b=90", "maybe:1 maybe:60"},
		{"undo: a chosen event", event2, "2 reset a:2>90; 3 reset b:3>90; 60 jump? a:95>200", "a=200 b=90", "a=2 b=3 continued:a"},
		{"undo: no event at the chosen time", event2, "3 reset a:2>90", "a=90", ""},
		{"undo: two changes at the chosen time", event2, "2 reset@op a:2>9; 2 reset@op b:2>9", "a=9 b=9", "maybe:2 maybe:2"},
		{"undo: members rewind together", Undo, "1 rewind@ann a:9>0; 2 rewind@bob b:7>0", "a=0 b=0", "a=9 b=7"},
		{"undo: a reset that moved nothing", Undo, "1 reset a:9>0; 60 reset a:0>0", "a=0", "a=9"},
		{"undo: the deletion of a topic", Undo, "1 reset a:9>0; 60 drop b:4>-", "a=0", "a=9"},
		{"undo: the consumer is on its way", Undo, "1 reset a:9>0", "a=4", "a=9 continued:a"},
		{"undo: the consumer has caught up", Undo, "1 reset a:9>0 b:9>0", "a=9 b=0", "b=9 kept:a"},
		{"undo: the consumer has skipped records", Undo, "1 reset a:2>9", "a=12", "a=2 continued:a"},
		{"undo: a new offset", Undo, "1 reset a:->9 b:->9", "a=9 b=12", "a=-1 kept:b"},
		{"undo: a consumer after a deletion", Undo, "1 delete a:5>-", "a=12", "a=5 continued:a"},
		{"undo: a group that expired empty", Undo, "1 expire a:5>-; 2 expired", "", "a=5"},
		{"undo: not kcoord's catching up", Undo, "1 reset a:2>90; 60 newer a:90>95", "a=95", "a=2 continued:a"},
		{"undo: nothing but catching up", Undo, "60 newer a:90>95", "a=95", "a=90"},
		{"undo: a suspicion after a skip", Undo, "1 reset a:2>90; 60 single a:90>95", "a=95", "a=2 continued:a"},
		{"undo: a suspicion elsewhere", Undo, "1 reset a:2>90; 60 single b:90>95", "a=90 b=95", "maybe:1 maybe:60"},
		{"undo: a suspicion during a replay", Undo, "1 reset a:90>2; 60 single a:2>50", "a=50", "maybe:1 maybe:60"},

		{"deleted: the broker does not say why", Deleted, "1 delete@broker b:3>-; 40 expire@broker c:4>-; 90 deleted@broker a:5>-", "", "a=5 b=3 c=4"},
		{"deleted: never", Deleted, "1 delete a:5>-", "", ""},
		{"deleted: not the offsets that expired long before", Deleted, "1 expire b:3>-; 90 deleted a:5>-", "", "a=5"},
		{"deleted: offsets expire one by one", Deleted, "1 delete c:1>-; 2 expire b:3>-; 90 expired a:5>-", "", "a=5 b=3"},
		{"deleted: an offset expired twice", Deleted, "1 expire a:3>-; 90 expire a:5>-; 91 expired", "", "a=5"},
		{"deleted: not an earlier group", Deleted, "1 expired b:3>-; 90 expired a:5>-", "", "a=5"},
		{"deleted: a later group had no offsets", Deleted, "1 deleted a:3>-; 90 expired", "", "a=3"},
		{"deleted: not a deleted topic", Deleted, "1 drop a:3>-; 90 expired", "", ""},
		{"deleted: it exists again", Deleted, "1 expired a:5>-; 9 reset a:->1", "a=1", "a=5 continued:a"},

		{"at: strictly before", at50, "40 sample a:>4; 50 sample a:>5", "a=9", "a=4"},
		{"at: before the history", at50, "60 sample a:>4", "a=9", "kept:a"},
		{"at: before the first offset", at50, "60 reset a:->4", "a=4", "kept:a"},
		{"at: a partition that was added", at50, "40 sample a:>4; 60 sample a:>5 b:>5", "a=9 b=9", "a=4 b=start"},
		{"at: an unknown partition", at50, "40 reset a:1>4; 60 sample a:>5 b:>5", "a=9 b=9", "a=4 kept:b"},
		{"at: a partition without an offset", at50, "40 sample a:>4; 60 reset b:->5", "a=9 b=5", "a=4 b=start"},
		{"at: an offset may have come back", at50, "30 sample a:>4 b:>4; 40 delete b:4>-", "a=9 b=9", "a=4 b=start"},
		{"at: a later reset knows better", at50, "40 sample a:>4; 60 reset a:7~45>0", "a=0", "a=7"},
		{"at: a later commit", at50, "40 sample a:>4; 60 reset a:7~55>0", "a=0", "a=4"},
		{"at: a false commit time", at50, "40 sample a:>4; 60 reset a:7~45?>0", "a=0", "a=4"},
		{"at: the time of an event", at50, "40 sample a:>4; 50 reset a:7~45?>0", "a=0", "a=7"},
		{"at: the offset went back at the broker", at50, "40 given a:4>- b:4>-; 60 taken a:->9 b:->2", "a=9 b=9", "a=4 kept:b"},
		{"at: an idle group without samples", at50, "60 deleted a:7~1>-", "", "a=7"},
		{"at: the first sample comes later", at50, "55 sample a:>7; 60 deleted a:7~45>-", "", "a=7"},
		{"at: among counted rewinds", at50, "44 rewind a:9>8; 52 rewind*5 a:8~44>2", "a=2", "a=2"},
		{"at: a sample shows a rewind without an event", at50, "40 sample a:>9 b:>4; 60 sample a:>2 b:>5", "a=3 b=9", "b=4 kept:a"},
		{"at: a reset shows one", at50, "40 sample a:>9 b:>9; 60 reset a:2~55>0 b:2~45>0", "a=0 b=0", "b=2 kept:a"},
		{"at: the broker had the group", at50, "40 given a:4>-; 60 taken a:->9", "a=9", "a=4"},
	} {
		current := map[Partition]int64{}
		for word := range strings.FieldsSeq(c.current) {
			topic, offset, _ := strings.Cut(word, "=")
			current[Partition{Topic: topic}] = number(offset)
		}
		if got := format(c.rule(parse(c.events), current)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// TestAtSkipsNothing compares At with the true offsets of a group that commits, and is reset and sampled at random.
func TestAtSkipsNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		none := history.Position{Offset: history.None}
		now := []history.Position{none, none}
		var truth [][]history.Position // before each second
		var events []history.Event
		for second := range rapid.Int64Range(1, 40).Draw(t, "seconds") {
			truth = append(truth, slices.Clone(now))
			at, p := time.Unix(second, 0), rapid.Int32Range(0, 1).Draw(t, "partition")
			e := history.Event{At: at, Kind: rapid.SampledFrom([]history.Kind{0, 0, history.Progress, history.Reset, history.OffsetsDeleted}).Draw(t, "kind")}
			before := now[p]
			switch e.Kind {
			case history.Progress:
				for p, o := range now {
					if o != none {
						e.Changes = append(e.Changes, history.Change{Partition: int32(p), Before: none, After: history.Position{Offset: o.Offset}})
					}
				}
			case history.Reset:
				now[p] = history.Position{Offset: rapid.Int64Range(0, 9).Draw(t, "offset"), Committed: at}
			case history.OffsetsDeleted:
				now[p] = none
			default:
				now[p] = history.Position{Offset: before.Offset + rapid.Int64Range(1, 3).Draw(t, "records"), Committed: at}
				continue
			}
			if e.Kind != history.Progress && before != now[p] {
				e.Changes = []history.Change{{Partition: p, Before: before, After: now[p], Context: history.Context{IsDated: true}}}
			}
			events = append(events, e)
		}
		for second, want := range truth {
			for p, got := range At(events, time.Unix(int64(second), 0), nil).Targets {
				if w := want[p.Number].Offset; !got.IsStart && (got.Offset > w || got.Offset != w && !got.IsSample) {
					t.Fatalf("second %d, partition %d: got %+v, but the offset was %d", second, p.Number, got, w)
				}
			}
		}
	})
}

func TestIsNewer(t *testing.T) {
	young := parse("60 commit a:->5; 90 sample a:>9 b:>1")
	young[0].Detail = history.FirstCommit.Phrase()
	if !IsNewer(young, time.Unix(50, 0)) {
		t.Error("a further partition has hidden the first commit")
	}
	for events, want := range map[string]bool{
		"60 commit a:->5; 70 commit b:->1; 90 sample a:>9 b:>1": true,
		"40 commit a:->5":                      false,
		"60 commit a:3>5":                      false,
		"60 sample a:>5":                       false,
		"60 taken a:->5":                       false,
		"60 commit a:->5; 90 sample a:>9 b:>1": false,
		"60 commit a:->5; 70 reset a:5>90":     false,
	} {
		if got := IsNewer(parse(events), time.Unix(50, 0)); got != want {
			t.Errorf("%s: %t", events, got)
		}
	}
}
