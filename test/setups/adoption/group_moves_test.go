//go:build kafka

package adoption

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/livegroup"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// groupKind is a way to configure the members of a group.
type groupKind struct {
	protocol                         rig.Protocol
	isCooperative, isStatic, byRegex bool
}

// movingGroup is a running group that began at the broker.
type movingGroup struct {
	*livegroup.Group
	t      *testing.T
	kcoord *rig.Cluster

	// These fields collect the cost of the moves.
	held, commits, giveBacks []time.Duration
	duplicates               int
}

func startMovingGroup(t *testing.T, kind groupKind, libraries ...string) *movingGroup {
	gw := startGateway(t, rig.Settings{"broker.groups": nameOf(t)})
	g := &movingGroup{t: t, kcoord: rig.Alone(gw.Node)}
	g.Group = livegroup.New(t, gw.broker, g.kcoord)
	g.IsCooperative, g.IsStatic = kind.isCooperative, kind.isStatic
	if kind.byRegex {
		g.Subscription = "^" + g.ID + "$"
	}
	g.Join(kind.protocol, libraries...)
	g.AwaitProgress()
	return g
}

// admin returns a node that runs. A follower passes commands to the leader.
func (g *movingGroup) admin() *rig.Node {
	return g.kcoord.Nodes[slices.IndexFunc(g.kcoord.Nodes, (*rig.Node).Runs)]
}

var waited = regexp.MustCompile(`: moved(?:, requests waited (\S+))?`)

// move runs a command while the members are busy. It returns how long kcoord held their requests.
func (g *movingGroup) move(verb string) (held time.Duration) {
	g.t.Helper()
	g.During(func() {
		out, err := g.admin().Admin("groups", verb, g.ID, "--yes")
		rig.Check(g.t, err)
		match := waited.FindStringSubmatch(out)
		if match == nil {
			g.t.Fatalf("groups %s has moved nothing:\n%s", verb, out)
		}
		held, _ = time.ParseDuration(match[1])
	})
	return held
}

// take fails if the members notice anything but a pause.
func (g *movingGroup) take() {
	g.t.Helper()
	before := g.Journal()
	g.held = append(g.held, g.move("take"))
	after := g.AwaitProgress()
	if after.Changes != before.Changes || after.Duplicates != before.Duplicates {
		g.t.Fatalf("the take has caused %d changes of owners and %d duplicates", after.Changes-before.Changes, after.Duplicates-before.Duplicates)
	}
	g.commits = append(g.commits, after.Commits[len(before.Commits):]...)
}

func (g *movingGroup) giveBack() {
	g.t.Helper()
	before, began := g.Journal(), time.Now()
	g.move("give-back")
	g.duplicates += g.AwaitProgress().Duplicates - before.Duplicates
	g.giveBacks = append(g.giveBacks, time.Since(began))
}

// testRoundTrips moves a group of three libraries to kcoord and back. The journal fails it after a skipped record, two
// owners of a partition or a fenced member.
func testRoundTrips(t *testing.T, kind groupKind, trips int) {
	g := startMovingGroup(t, kind, livegroup.Libraries...)
	for range trips {
		g.take()
		g.giveBack()
	}
	g.Leave(kind.protocol, livegroup.Libraries...)
	if g.duplicates > 0 {
		t.Errorf("the give-backs have repeated %d records", g.duplicates)
	}
	t.Logf("%d takes: kcoord held requests for at most %s, and the slowest commit took %s", trips, slices.Max(g.held), slices.Max(g.commits))
	t.Logf("%d give-backs: at most %s until all partitions were committed again", trips, slices.Max(g.giveBacks))
}

func TestClassicGroupMoves(t *testing.T) {
	testRoundTrips(t, groupKind{protocol: rig.Classic, isCooperative: true}, 2)
}

func TestConsumerGroupMoves(t *testing.T) {
	testRoundTrips(t, groupKind{protocol: rig.Consumer, byRegex: true}, 1)
}
