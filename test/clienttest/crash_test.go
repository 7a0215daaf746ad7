package clienttest

import "testing"

// TestGroupSurvivesKill kills kcoord while members commit. Afterwards all acknowledged offsets must exist, and the same
// members must continue.
func TestGroupSurvivesKill(t *testing.T) {
	t.Parallel()
	forEachLibrary(t, libraries(), func(t *testing.T, l library) {
		g := newGroup(t, l, start(t))
		for _, c := range []string{"anna", "ben", "carla"} {
			g.join(c, "")
		}
		g.waitBalanced()
		at := g.ledger.acknowledgements()
		until(t, "commits are acknowledged", func() error {
			if g.ledger.acknowledgements() == at && g.ledger.allConsumed(endsAt(records)) != nil {
				return errNotYet
			}
			return nil
		})
		g.kcoord.kill()
		g.kcoord.restart()
		g.checkOffsets()
		if err := g.kcoord.produce(t.Context(), g.kcoord.client(), topic, partitions, 5); err != nil {
			t.Fatal(err)
		}
		g.consumed(records + 5)
		g.waitBalanced()

		// A group without members must survive, too.
		for _, c := range g.clients() {
			g.leave(c)
		}
		g.kcoord.kill()
		g.kcoord.restart()
		g.consumed(records + 5)
	})
}

// TestStaticMembersSurviveKill checks that static members continue in their generation after a kill.
func TestStaticMembersSurviveKill(t *testing.T) {
	t.Parallel()
	forEachLibrary(t, newestLibraries(), func(t *testing.T, l library) {
		if !l.static {
			t.Skip("the library has no static members")
		}
		g := newGroup(t, l, start(t))
		for _, c := range []string{"anna", "ben"} {
			g.join(c, "instance-of-"+c)
		}
		before := g.waitBalanced()
		g.kcoord.kill()
		g.kcoord.restart()
		g.consumed(records)
		after := g.waitBalanced()
		for _, c := range g.clients() {
			if was, is := before.member(t, c), after.member(t, c); was.instance != is.instance {
				t.Errorf("%s was %+v and is %+v", c, was, is)
			}
		}
	})
}
