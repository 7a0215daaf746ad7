package compat

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestReleasedCures opens the history of a cure, and a later refusal that still needs one. The group had the offset 10 at
// both refusals, and an auto-commit followed each of them.
func TestReleasedCures(t *testing.T) {
	t.Parallel()
	eachRelease(t, "cures.zip", nil, func(t *testing.T, file string) {
		s := newPastRecording(t, unpack(t, file))
		s.Kcoord.Start()
		events, err := s.Node().Admin("offsets", "history", "refused", "--no-progress", "-o", "wide")
		rig.Check(t, err)
		rig.Expect(t, events, `cure of refused commits.* 20 +10 `)
		plan, err := s.Node().Admin("groups", "cure", "refused", "--keep", "--dry-run", "-o", "json")
		rig.Check(t, err)
		rig.Expect(t, plan, `may have accepted commits past the refused records`)
		s.Kcoord.Admin("groups", "cure", "refused", "--go-back", "--yes")
		if got := s.Kcoord.Offset("refused", topic); got != 10 {
			t.Errorf("the offset after the cure is %d, want 10", got)
		}
	})
}

// TestReleasedDismissals opens a node in this process. No command prints a dismissal, and an old accident has no finding anyway.
func TestReleasedDismissals(t *testing.T) {
	t.Parallel()
	eachRelease(t, "dismissals.zip", func(t *testing.T, file string) {
		dir := t.TempDir()
		s := newPastRecording(t, dir)
		s.Node().Settings["offsets.topic.num.partitions"], s.Node().Settings["transaction.state.log.num.partitions"] = "1", "1" // for withNode
		rig.Check(t, s.Broker().Dev.CreateTopic(topic))
		s.Kcoord.Start()
		s.commit("deleted", noMember, 7)
		_, err := kadm.NewClient(s.Kcoord.Franz(t)).DeleteGroup(t.Context(), "deleted")
		rig.Check(t, err)
		s.Kcoord.Admin("groups", "dismiss", "deleted", "--yes")
		s.archive(dir, file)
	}, func(t *testing.T, file string) {
		withNode(t, unpack(t, file), func(n *coordinator.Node) {
			events, err := n.GroupHistory(t.Context(), "deleted", history.Query{Kinds: []history.Kind{history.GroupDeleted, history.Dismissal}})
			if err != nil || len(events) != 2 || !slices.Equal(events[1].Dismisses, []history.EventID{events[0].ID()}) {
				t.Errorf("got %+v and the error %v, want a deletion and its dismissal", events, err)
			}
		})
	})
}
