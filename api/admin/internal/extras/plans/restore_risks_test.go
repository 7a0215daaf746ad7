package plans

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/history"
)

// TestRisks plans for a group that is at the offset 30 of topic t. The broker also has g-new-changelog, and both topics have
// the id 1. A plan for a time restores the second 50.
func TestRisks(t *testing.T) {
	type events = []history.Event
	type internal = map[string]history.StreamsTopic
	second := func(n int64) time.Time { return time.Unix(n, 0) }
	change := func(at int64, topic string, id byte, from, to int64, metadata string) history.Event {
		e := history.Event{At: second(at), Kind: history.Reset, Source: history.BrokerLog, Changes: []history.Change{{
			Topic: topic, Before: history.Position{Offset: from, TopicID: [16]byte{id}, Metadata: metadata}, After: history.Position{Offset: to, TopicID: [16]byte{id}},
		}}}
		if to < 0 {
			e.Kind = history.OffsetsDeleted
		}
		return e
	}
	since := func(at int64, e history.Event) history.Event {
		e.Since = second(at)
		return e
	}
	reset, early := change(60, "t", 1, 300, 30, ""), change(40, "t", 1, 1, 20, "")
	dropped := change(61, "g-a-repartition", 1, 9, -1, "")
	dropped.Detail = history.TopicDeleted.Phrase()
	off := history.Event{At: second(60), Kind: history.Gap, Detail: history.WasOff.Phrase()}
	back := history.Event{At: second(60), Kind: history.Gap, Detail: history.ClockWentBack.Phrase()}
	for name, c := range map[string]struct {
		events              events
		internal            internal
		topicsSince         int64
		isForTime           bool
		plan, risk, warning string
	}{
		"no id, but always an offset": {events: events{change(60, "t", 0, 300, 30, "m")}, plan: "300/m"},
		"no id, and a deletion":       {events: events{change(60, "t", 0, 300, -1, "m")}, plan: "300/m", risk: "no topic id"},
		"no id, and a later hole":     {events: events{change(40, "t", 0, 300, 30, ""), since(45, off)}, plan: "300/", risk: "no topic id"},
		"another topic":               {events: events{change(60, "t", 2, 300, 30, "m")}, plan: "300/", risk: "do not fit topic t"},

		"erased metadata":          {events: events{change(60, "t", 1, 30, 30, "m")}, plan: "30/m"},
		"an offset before the log": {events: events{change(60, "t", 1, 5, 30, "m")}, plan: "10/", warning: "does not restore the metadata of t-0"},
		"an earlier loss":          {events: events{change(9, "u", 1, 5, -1, ""), change(60, "t", 1, 20, -1, "")}, plan: "20/", warning: "leaves out u-0"},

		"the history was off":     {events: events{early, since(45, off)}, isForTime: true, plan: "20/", risk: "the history was off"},
		"the clock has gone back": {events: events{early, back}, isForTime: true, plan: "20/", risk: "a clock has gone back"},
		"it was off later":        {events: events{early, since(55, off)}, isForTime: true, plan: "20/"},
		"an undated change":       {events: events{early, since(45, change(60, "t", 1, 20, 30, ""))}, isForTime: true, plan: "20/", risk: "unknown moment"},
		"an undated loss":         {events: events{early, since(45, change(60, "t", 1, 20, -1, ""))}, isForTime: true, plan: "20/", risk: "unknown moment"},
		"a change after the time": {events: events{early, since(55, change(60, "t", 1, 20, 30, ""))}, isForTime: true, plan: "20/"},

		"a deleted repartition topic":  {events: events{reset, dropped}, plan: "300/", risk: "deleted (g-a-repartition)"},
		"a deleted changelog":          {events: events{reset}, internal: internal{"g-a-changelog": {}}, plan: "300/", risk: "deleted (g-a-changelog)"},
		"a new changelog":              {events: events{reset}, internal: internal{"g-new-changelog": {FormerGoneAt: second(61)}}, plan: "300/", risk: "deleted (g-new-changelog)"},
		"an intact changelog":          {events: events{reset}, internal: internal{"g-new-changelog": {}, "g-a-changelog": {GoneAt: second(9)}}, plan: "300/"},
		"a changelog seen too late":    {events: events{reset}, internal: internal{"g-new-changelog": {SeenAt: second(70)}}, plan: "300/", risk: "cannot tell whether changelog"},
		"no changelog at that time":    {events: events{change(60, "t", 1, 300, 30, "AgAAAYAAAAAA")}, topicsSince: 50_000, plan: "300/AgAAAYAAAAAA", warning: "without state"},
		"no changelog later":           {events: events{change(60, "t", 1, 300, 30, "AgAAAYAAAAAA")}, topicsSince: 70_000, plan: "300/AgAAAYAAAAAA", risk: "cannot tell whether changelog"},
		"a member id of franz-go":      {events: events{change(60, "t", 1, 300, 30, "AgAAAYAAAAAAAAAAAAAAAA==")}, plan: "300/AgAAAYAAAAAAAAAAAAAAAA=="},
		"metadata with a map":          {events: events{change(60, "t", 1, 300, 30, "AgAAAYAAAAAAAAAAAQAAAAFhAAAAAAAAAAE=")}, plan: "300/AgAAAYAAAAAAAAAAAQAAAAFhAAAAAAAAAAE=", risk: "cannot tell whether"},
		"only the metadata of Streams": {events: events{change(60, "t", 1, 300, 30, "AgAAAYAAAAAA")}, plan: "300/AgAAAYAAAAAA", risk: "cannot tell whether changelog"},
	} {
		t.Run(name, func(t *testing.T) {
			topic := restoreTopic{ID: [16]byte{1}, Partitions: 1, Logs: map[int32]lag.Range{0: {Start: 10, End: 1000}}}
			f := restoreFacts{Events: c.events, StreamsTopics: c.internal, TopicsSince: c.topicsSince, Committed: []cluster.Offset{{Topic: "t", Offset: 30}}}
			f.Topics = func([]string) (map[string]restoreTopic, error) {
				return map[string]restoreTopic{"t": topic, "g-new-changelog": {ID: topic.ID}}, nil
			}
			req := &Restore{Group: "g", Moment: BeforeLatestChange, Time: second(50)}
			if c.isForTime {
				req.Moment = AtTime
			}
			run := func() string {
				r, err := planRestore(req, f)
				return formatRestore(r, err, func(c Change) string { return fmt.Sprint(*c.New, "/", c.Metadata) })
			}
			if c.risk != "" {
				if got := run(); !strings.HasPrefix(got, "FailedPrecondition") || !strings.Contains(got, c.risk) || !strings.HasSuffix(got, "--force") {
					t.Errorf("without force: %s", got)
				}
				req.Force, c.warning = true, c.risk
			}
			plan, warnings, _ := strings.Cut(run(), " ")
			if plan != c.plan || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
				t.Errorf("got %s %s, want %s %s", plan, warnings, c.plan, c.warning)
			}
		})
	}
}
