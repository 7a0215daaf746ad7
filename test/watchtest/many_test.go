//go:build kafka

package watchtest

import (
	"testing"
	"time"
)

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
	repair("offsets", "restore", "--at", before)
}
