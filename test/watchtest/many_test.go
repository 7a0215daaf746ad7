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
