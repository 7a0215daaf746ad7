//go:build kafka

package watchtest

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestFolderOfAWatch goes from kcoord watch to kcoord serve, and back once the broker has all groups again.
func TestFolderOfAWatch(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	g, watch := newGroup(t, b, "folder"), startWatch(b)
	g.consume(100)
	g.reset(20)
	g.expectChanges(watch, "reset 100>20")
	watch.Stop()
	g.reset(10)

	serve := rig.NewGateway(b, rig.Settings{"data": watch.Data()})
	serve.Start()
	want := []string{"reset 100>20", "reset 20>10"}
	g.expectChanges(serve, want...)
	run(t, serve, "groups", "take", g.id, "--yes")
	g.through(serve.Address).undoLatest(serve, 20)
	want = append(want, "taken >10 by kcoord", "reset 10>20 by kcoord")
	g.expectChanges(serve, want...)
	serve.Stop()

	if err := watch.TryStart(); err == nil {
		t.Fatal("a watch has started, although kcoord owns a group")
	} else {
		rig.Expect(t, err.Error()+watch.Log(), g.id, "kcoord serve")
	}
	serve.Start()
	run(t, serve, "groups", "give-back", g.id, "--yes")
	serve.Stop()
	g.reset(5)
	watch.Start()
	g.expectChanges(watch, append(want, "given-back 20> by kcoord", "reset 20>5")...)
}
