package plans

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/history"
)

// The broker has only the topic t, with the id 1.
func TestRestoreOfRemovedOffsets(t *testing.T) {
	type events = []history.Event
	event := func(at int64, kind history.Kind, origin history.Origin, topic string, id byte, from, to int64) history.Event {
		return history.Event{At: time.Unix(at, 0), Kind: kind, Detail: origin.Phrase(), Changes: []history.Change{{
			Topic: topic, Before: history.Position{Offset: from, TopicID: [16]byte{id}}, After: history.Position{Offset: to, TopicID: [16]byte{id}},
		}}}
	}
	removed := func(topic string, id byte) history.Event {
		return event(100, history.OffsetsDeleted, history.TopicDeleted, topic, id, 70, -1)
	}
	reset := event(10, history.Reset, history.Request, "t", 1, 20, 70)
	returned := event(200, history.Reset, history.TopicReturned, "t", 1, -1, 70)
	expired := history.Event{At: time.Unix(150, 0), Kind: history.GroupExpired}
	const otherChange = `FailedPrecondition the old offsets of group "g" do not fit topic t, which was deleted and created again: ` +
		"choose new offsets with `kcoord offsets reset`; this plan reverses the change at 1970-01-01T00:00:10.000Z, " +
		"and not the topic's deletion, which --event 1970-01-01T00:01:40.000Z selects"
	for name, c := range map[string]struct {
		events       events
		req          Restore
		want, forced string
	}{
		"the same id":               {events{reset, removed("t", 1)}, Restore{Moment: BeforeLatestChange}, "70", "70"},
		"the group has expired":     {events{removed("t", 1), expired}, Restore{Moment: BeforeDeletion}, "70", "70"},
		"a time before the removal": {events{reset, removed("t", 1)}, Restore{Moment: AtTime, Time: time.Unix(50, 0)}, "70", "70"},
		"another id":                {events{removed("t", 2)}, Restore{Moment: BeforeLatestChange}, "NotFound", "70"},
		"no id":                     {events{reset, removed("t", 0)}, Restore{Moment: BeforeChange, Time: time.Unix(100, 0)}, "NotFound these offsets", "70"},
		"a reset before another id": {events{event(10, history.Reset, history.Request, "t", 2, 20, 70), removed("t", 2)}, Restore{Moment: BeforeLatestChange}, otherChange, "20"},
		"a deleted topic":           {events{removed("u", 2)}, Restore{Moment: BeforeLatestChange}, "NotFound", "NotFound"},
		"a reset before a return":   {events{reset, removed("t", 1), returned}, Restore{Moment: BeforeLatestChange}, "20", "20"},
		"a time during the absence": {events{reset, removed("t", 1), returned}, Restore{Moment: AtTime, Time: time.Unix(120, 0)}, "70", "70"},
	} {
		f := restoreFacts{Events: c.events, Topics: func([]string) (map[string]restoreTopic, error) {
			return map[string]restoreTopic{"t": {ID: [16]byte{1}, Partitions: 1, Logs: map[int32]lag.Range{0: {End: 1000}}}}, nil
		}}
		for isForced, want := range map[bool]string{false: c.want, true: c.forced} {
			c.req.Group, c.req.Force = "g", isForced
			plan, err := planRestore(&c.req, f)
			got := formatRestore(plan, err, func(c Change) string { return fmt.Sprint(*c.New) })
			if !strings.HasPrefix(got, want) || strings.HasSuffix(got, "--force") != (want != c.forced) {
				t.Errorf("%s, forced: %t: got %s, want %s", name, isForced, got, want)
			}
		}
	}
}
