package plans

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/history"
)

// TestPlanAgainstTopics restores a deleted group with two topics. The broker has the offsets 10 to 20 of both.
func TestPlanAgainstTopics(t *testing.T) {
	id := [16]byte{1}
	topic := restoreTopic{ID: id, Partitions: 1, Logs: map[int32]lag.Range{0: {Start: 10, End: 20}}}
	lost := func(topic string, offset int64, id [16]byte) history.Change {
		return history.Change{
			Topic: topic, Before: history.Position{Offset: offset, LeaderEpoch: 3, Metadata: "m", TopicID: id}, After: history.Position{Offset: history.None},
		}
	}
	for _, c := range []struct {
		lost history.Change
		want string
	}{
		{lost("b", 20, id), "a=15/3/m b=20/3/m"},
		{lost("b", 10, id), "a=15/3/m b=10/3/m"},
		{lost("b", 10, [16]byte{}), `FailedPrecondition the old offsets of group "g" have no topic id, so kcoord cannot tell whether topic b was`},
		{lost("b", 9, id), "a=15/3/m b=10/0/ the broker has deleted records of b-0"},
		{lost("b", 21, id), "a=15/3/m b=21/3/m the log of b-0 ends before"},
		{lost("gone", 15, id), "a=15/3/m the plan leaves out gone-0"},
		{lost("b", 15, [16]byte{2}), `FailedPrecondition the old offsets of group "g" do not fit topic b, which was deleted and created again: to restore only the other topics, add --topic a`},
	} {
		resp, err := planRestore(&Restore{Group: "g", Moment: BeforeDeletion}, restoreFacts{
			Events: []history.Event{{At: time.Unix(1, 0), Kind: history.GroupDeleted, Changes: []history.Change{lost("a", 15, id), c.lost}}},
			Topics: func([]string) (map[string]restoreTopic, error) {
				return map[string]restoreTopic{"a": topic, "b": topic}, nil
			},
		})
		got := formatRestore(resp, err, func(c Change) string {
			return fmt.Sprintf("%s=%d/%d/%s", c.Topic, *c.New, max(orMinusOne(c.LeaderEpoch), 0), c.Metadata)
		})
		if !strings.HasPrefix(got, c.want) || err == nil && len(resp.Warnings) > 0 != strings.Contains(c.want, "-0") {
			t.Errorf("got %s\nwant %s", got, c.want)
		}
	}
}

// formatRestore returns the changes and warnings of a plan, or its error.
func formatRestore(r *RestorePlan, err error, format func(Change) string) string {
	if err != nil {
		return fmt.Sprint(status.Code(err), " ", status.Convert(err).Message())
	}
	var words []string
	for _, c := range r.Plan.Changes {
		words = append(words, format(c))
	}
	return strings.Join(append(words, r.Warnings...), " ")
}

// TestUndoWarnings undoes a reset of two topics from 15 to 10. Topic b has since been deleted.
func TestUndoWarnings(t *testing.T) {
	reset := history.Event{At: time.Unix(2, 0), Kind: history.Reset}
	for _, topic := range []string{"a", "b"} {
		reset.Changes = append(reset.Changes, history.Change{Topic: topic, Before: history.Position{Offset: 15}, After: history.Position{Offset: 10}})
	}
	taken := func(second int64) history.Event { return history.Event{At: time.Unix(second, 0), Kind: history.Taken} }
	const gone = "the plan leaves out b-0, which the broker no longer has"
	for _, c := range []struct {
		events []history.Event
		offset int64
		want   string
	}{
		{[]history.Event{taken(1), reset}, 10, gone},
		{[]history.Event{reset}, 12, "the group has committed a-0 since the change, and the plan replaces these offsets; " + gone},
		{[]history.Event{reset, taken(3)}, 10, "the broker has owned the group since the change, so the history may lack later changes; " + gone},
	} {
		resp, err := planRestore(&Restore{Group: "g", Moment: BeforeLatestChange}, restoreFacts{
			Events: c.events, Committed: []cluster.Offset{{Topic: "a", Offset: c.offset}},
			Topics: func([]string) (map[string]restoreTopic, error) {
				return map[string]restoreTopic{"a": {Partitions: 1, Logs: map[int32]lag.Range{0: {End: 20}}}}, nil
			},
		})
		if got := strings.Join(resp.Warnings, "; "); err != nil || got != c.want {
			t.Errorf("got %s, %v\nwant %s", got, err, c.want)
		}
	}
}

// TestUndoCountsRepeatedRecords undoes a change of two partitions from offset 100. The group has then committed both.
func TestUndoCountsRepeatedRecords(t *testing.T) {
	for _, c := range []struct {
		name                 string
		after, now, logStart int64
		want                 string
	}{
		{"the skipped records are new", 260, 300, 0, "80"},
		{"no commit since", 260, 260, 0, ""},
		{"the consumers already repeat records", 0, 50, 0, ""},
		{"deleted records", 260, 300, 290, "20"},
		{"a deleted offset", history.None, 130, 0, "60"},
		{"the group has gone back", 260, 110, 0, "20"},
	} {
		reset := history.Event{At: time.Unix(2, 0), Kind: history.Reset}
		facts := restoreFacts{Topics: func([]string) (map[string]restoreTopic, error) {
			log := lag.Range{Start: c.logStart, End: 1000}
			return map[string]restoreTopic{"a": {Partitions: 2, Logs: map[int32]lag.Range{0: log, 1: log}}}, nil
		}}
		for n := range int32(2) {
			reset.Changes = append(reset.Changes, history.Change{Topic: "a", Partition: n, Before: history.Position{Offset: 100}, After: history.Position{Offset: c.after}})
			facts.Committed = append(facts.Committed, cluster.Offset{Topic: "a", Partition: n, Offset: c.now})
		}
		facts.Events = []history.Event{reset}
		plan, err := planRestore(&Restore{Group: "g", Moment: BeforeLatestChange, Force: true}, facts)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		_, rest, _ := strings.Cut(strings.Join(plan.Warnings, "; "), "has committed up to ")
		if got, _, _ := strings.Cut(rest, " records since the change"); got != c.want {
			t.Errorf("%s: got %q records, want %q: %q", c.name, got, c.want, plan.Warnings)
		}
	}
}

func TestUndoOfAJumpNamesTheOtherPartitions(t *testing.T) {
	jump := history.Change{Topic: "a", Before: history.Position{Offset: 5}, After: history.Position{Offset: 15}}
	resp, err := planRestore(&Restore{Group: "g", Moment: BeforeLatestChange}, restoreFacts{
		Events:    []history.Event{{At: time.Unix(2, 0), Kind: history.Jump, Changes: []history.Change{jump}}},
		Committed: []cluster.Offset{{Topic: "a", Offset: 15}, {Topic: "a", Partition: 1, Offset: 9}, {Topic: "b", Offset: 9}},
		Topics: func([]string) (map[string]restoreTopic, error) {
			return map[string]restoreTopic{"a": {Partitions: 2, Logs: map[int32]lag.Range{0: {End: 20}}}}, nil
		},
	})
	if got := strings.Join(resp.Warnings, "; "); err != nil || !strings.HasPrefix(got, "kcoord has seen no jump in a-1, but") {
		t.Errorf("got %s, %v", got, err)
	}
}

// TestRestoreSkipsNothing restores the second 50. Only the partitions 0 and 1 have leaders, and their logs start at 10.
func TestRestoreSkipsNothing(t *testing.T) {
	event := func(second int64, kind history.Kind, offsets map[int32]int64) history.Event {
		e := history.Event{At: time.Unix(second, 0), Kind: kind}
		for p, offset := range offsets {
			e.Changes = append(e.Changes, history.Change{Topic: "t", Partition: p, After: history.Position{Offset: offset, TopicID: [16]byte{1}}})
		}
		return e
	}
	sample, restored := event(40, history.Progress, map[int32]int64{0: 15, 2: 16}), event(60, history.Restored, nil)
	for name, c := range map[string]struct {
		events    []history.Event
		committed []int32
		lostSince int64
		want      string
	}{
		"an offline partition":     {[]history.Event{sample}, []int32{0, 2}, 0, "0=15 2=16 the leader of t-2 does not answer"},
		"an added partition":       {[]history.Event{sample}, []int32{0, 1}, 0, "0=15 1=10 2=16 the group had no offset for t-1"},
		"one without any offset":   {[]history.Event{sample}, []int32{0}, 0, "the group has no offset for t-1, so its consumers may skip"},
		"an added, offline one":    {[]history.Event{sample}, []int32{0, 3}, 0, "so kcoord has not checked that the log still has the offset the plan leaves out t-3"},
		"an unknown partition":     {[]history.Event{event(40, history.Reset, map[int32]int64{0: 15})}, []int32{0, 1}, 0, "FailedPrecondition kcoord does not know"},
		"a time that is lost":      {[]history.Event{sample, restored}, []int32{0}, 45, "FailedPrecondition kcoord was restored"},
		"a time that may be lost":  {[]history.Event{sample, restored}, []int32{0}, 0, "FailedPrecondition kcoord was restored"},
		"a time before the backup": {[]history.Event{sample, restored}, []int32{0}, 55, "0=15 2=16"},
	} {
		f := restoreFacts{Events: c.events, Topics: func([]string) (map[string]restoreTopic, error) {
			return map[string]restoreTopic{"t": {ID: [16]byte{1}, Partitions: 4, Logs: map[int32]lag.Range{0: {Start: 10, End: 20}, 1: {Start: 10, End: 20}}}}, nil
		}}
		if c.lostSince > 0 {
			f.Events[1].Since = time.Unix(c.lostSince, 0)
		}
		for _, p := range c.committed {
			f.Committed = append(f.Committed, cluster.Offset{Topic: "t", Partition: p, Offset: 20})
		}
		resp, err := planRestore(&Restore{Group: "g", Moment: AtTime, Time: time.Unix(50, 0)}, f)
		got := formatRestore(resp, err, func(c Change) string { return fmt.Sprint(c.Partition, "=", *c.New) })
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestAdviceTakesNoTopicForAFlag(t *testing.T) {
	lost := func(topic string, id byte) history.Change {
		return history.Change{Topic: topic, Before: history.Position{Offset: 15, TopicID: [16]byte{id}}, After: history.Position{Offset: history.None}}
	}
	topic := restoreTopic{ID: [16]byte{1}, Partitions: 1, Logs: map[int32]lag.Range{0: {Start: 10, End: 20}}}
	_, err := planRestore(&Restore{Group: "g", Moment: BeforeDeletion}, restoreFacts{
		Events: []history.Event{{At: time.Unix(1, 0), Kind: history.GroupDeleted, Changes: []history.Change{lost("--force", 1), lost("b", 2)}}},
		Topics: func([]string) (map[string]restoreTopic, error) {
			return map[string]restoreTopic{"--force": topic, "b": topic}, nil
		},
	})
	if !strings.Contains(fmt.Sprint(err), "add --topic=--force") {
		t.Errorf("the error is %v", err)
	}
}
