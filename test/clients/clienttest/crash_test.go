package clienttest

import (
	"maps"
	"slices"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestGroupSurvivesKill kills kcoord while members commit. Afterwards all acknowledged offsets must exist, and the same
// members must continue.
func TestGroupSurvivesKill(t *testing.T) {
	t.Parallel()
	forEachLibrary(t, repeatedLibraries(), func(t *testing.T, l library) {
		g := newGroup(t, l, start(t))
		for _, c := range []string{"anna", "ben", "carla"} {
			g.join(c, "")
		}
		g.waitBalanced()
		at := g.ledger.acknowledgements()
		rig.Retry(t, "commits are acknowledged", func() error {
			if g.ledger.acknowledgements() == at && g.ledger.allConsumed(endsAt(records)) != nil {
				return errNotYet
			}
			return nil
		})
		g.killAndCheckMembers()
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
		g.kcoord.Start()
		g.consumed(records + 5)
	})
}

// TestStaticMembersSurviveKill checks that static members continue with their instance ids after a kill.
func TestStaticMembersSurviveKill(t *testing.T) {
	t.Parallel()
	static := slices.DeleteFunc(newestLibraries(), func(l library) bool { return !l.static })
	forEachLibrary(t, static, func(t *testing.T, l library) {
		g := newGroup(t, l, start(t))
		for _, c := range []string{"anna", "ben"} {
			g.join(c, "instance-of-"+c)
		}
		g.waitBalanced()
		g.killAndCheckMembers()
		must(t, g.kcoord.produce(t.Context(), g.kcoord.client(), topic, partitions, 5))
		g.consumed(records + 5)
		after := g.waitBalanced()
		for _, c := range g.clients() {
			if is := after.member(t, c); is.instance != "instance-of-"+c {
				t.Errorf("%s is %+v", c, is)
			}
		}
	})
}

// killAndCheckMembers kills and restarts kcoord, which must still know all members. Clients would hide a loss by
// joining again. So kcoord first starts on a port that they do not know.
func (g *group) killAndCheckMembers() {
	g.t.Helper()
	k := g.kcoord
	before := g.storedMembers(k)
	k.kill()
	hidden := &child{k.Node, g.t, freeport.Address()}
	k.Settings["listen"] = hidden.address
	k.Start()
	if after := g.storedMembers(hidden); len(before) != len(g.members) || !maps.Equal(before, after) {
		g.t.Errorf("the members were %v, and are %v after the kill", before, after)
	}
	k.kill()
	k.Settings["listen"] = k.address
	k.Start()
}

// storedMembers returns the client id and the instance id of each member id.
func (g *group) storedMembers(k *child) map[string][2]string {
	g.t.Helper()
	admin, members := franzWith(g.library.protocol).admin(g.t, k), map[string][2]string{}
	rig.Retry(g.t, "the group is described", func() error {
		d, err := admin.describe(g.id)
		for _, m := range d.members {
			members[m.id] = [2]string{m.client, m.instance}
		}
		return err
	})
	return members
}
