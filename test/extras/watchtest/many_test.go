//go:build kafka

package watchtest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestUnnoticedReset has a group without members whose reset is one more ordinary step.
func TestUnnoticedReset(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	n := startWatch(b)
	subscribed, assigned := newGroup(t, b, "unnoticed"), newGroup(t, b, "unnoticed")
	subscribed.consume(100)
	assigned.reset(10, 20, 30, 40, 50, 60)
	offset := int64(60)
	rig.Retry(t, "two resets at the same time", func() error {
		since := time.Now().Format(time.RFC3339Nano)
		offset++
		subscribed.reset(100 - offset%100)
		assigned.reset(offset)
		out := run(t, n, "offsets", "undo", "--pattern", subscribed.id, "--pattern", assigned.id, "--since", since, "--force", "--dry-run")
		if !strings.Contains(out, `these committed at the same time: "`+assigned.id) {
			return errors.New(out)
		}
		return nil
	})
}

// TestDismissalSurvivesRestart also checks that the watch knows its own reset in the broker's log.
func TestDismissalSurvivesRestart(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	n := startWatch(b)
	reset, deleted, planned := newGroup(t, b, "dismissed"), newGroup(t, b, "dismissed"), newGroup(t, b, "dismissed")
	for _, g := range []group{reset, deleted, planned} {
		g.consume(100)
	}
	awaitAccidents := func(want int) {
		t.Helper()
		rig.Retry(t, "the accidents", func() error {
			out := run(t, n, "groups", "dismiss", "--pattern", reset.id, "--pattern", deleted.id, "--pattern", planned.id, "--dry-run")
			if strings.Count(out, "The group ") != want || strings.Contains(out, planned.id) {
				return errors.New(out)
			}
			return nil
		})
	}
	run(t, n, "offsets", "reset", planned.id, "--all-topics", "--to-earliest", "--yes")
	planned.expectChanges(n, "reset 100>0 by kcoord")
	reset.reset(50)
	deleted.delete()
	awaitAccidents(2)
	run(t, n, "groups", "dismiss", reset.id, deleted.id, "--yes")
	n.CrashAndRestart()
	n.AwaitReady()
	awaitAccidents(0)
	deleted.restore(n)
	deleted.expectOffset(100)
	reset.delete()
	awaitAccidents(1)
}

func TestAccidentsOfManyGroups(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	n := startWatch(b)
	first, second, other := newGroup(t, b, "many"), newGroup(t, b, "many"), newGroup(t, b, "many")
	first.consume(100)
	second.consume(200)
	other.consume(100)
	repair := func(command ...string) {
		t.Helper()
		run(t, n, append(command, "--pattern", first.id, "--pattern", second.id, "--pattern", other.id, "--yes")...)
		first.expectOffset(100)
		second.expectOffset(200)
		other.expectOffset(50)
	}
	run(t, n, "offsets", "reset", first.id, second.id, "--all-topics", "--to-latest", "--yes")
	other.reset(50)
	repair("offsets", "undo")

	run(t, n, "groups", "delete", first.id, second.id, "--yes")
	repair("offsets", "undo")

	before := time.Now().Format(time.RFC3339Nano)
	run(t, n, "offsets", "reset", first.id, second.id, "--all-topics", "--to-earliest", "--yes")
	newer := newGroup(t, b, "many")
	newer.consume(100)
	out := run(t, n, "offsets", "restore", "--at", before, "--pattern", first.id, "--pattern", newer.id, "--dry-run")
	rig.Expect(t, out, `first offsets after that time, so the plan does not change them: "`+newer.id)
	repair("offsets", "restore", "--at", before)
}
