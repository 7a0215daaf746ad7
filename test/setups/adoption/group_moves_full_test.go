//go:build kafka && full

package adoption

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/livegroup"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

var tripCount = flag.Int("trips", 34, "number of round trips of each kind of group")

// TestManyTakes logs the longest pauses. Run it with -v on an idle machine to see them.
func TestManyTakes(t *testing.T) {
	t.Run("eager", func(t *testing.T) { testRoundTrips(t, groupKind{protocol: rig.Classic}, *tripCount) })
	t.Run("cooperative", func(t *testing.T) {
		testRoundTrips(t, groupKind{protocol: rig.Classic, isCooperative: true}, *tripCount)
	})
	t.Run("static", func(t *testing.T) { testRoundTrips(t, groupKind{protocol: rig.Classic, isStatic: true}, *tripCount) })
}

func TestMoreConsumerGroups(t *testing.T) {
	t.Run("dynamic", func(t *testing.T) { testRoundTrips(t, groupKind{protocol: rig.Consumer}, min(*tripCount, 10)) })
	t.Run("static", func(t *testing.T) {
		testRoundTrips(t, groupKind{protocol: rig.Consumer, isStatic: true}, min(*tripCount, 3))
	})
	t.Run("mixed", func(t *testing.T) {
		g := startMovingGroup(t, groupKind{protocol: rig.Consumer}, "franz")
		g.Join(rig.Classic, "java", "librdkafka")
		for g.AwaitProgress(); len(g.held) < min(*tripCount, 3); g.giveBack() {
			g.take()
		}
		g.Leave(rig.Classic, "java", "librdkafka")
	})
}

// TestMovesSurviveFailovers kills the leader of a secured quorum when it reports a step of a move.
func TestMovesSurviveFailovers(t *testing.T) {
	brokers := rig.NewSecured(t, 3, quickGroups(rig.Settings{"offsets.topic.num.partitions": "3", "broker.session.timeout.ms": "60000"}))
	brokers.Start()
	brokers.GrantDefaults(t)
	brokers.Grant(t, "kcoord", rig.OnGroup("*", kmsg.ACLOperationRead))
	for _, p := range rig.Protocols {
		t.Run(string(p), func(t *testing.T) {
			broker := brokers.Brokers[0].For(t)
			g := &movingGroup{t: t, kcoord: startSecuredQuorum(t, brokers.Brokers)}
			g.Group = livegroup.New(t, broker, g.kcoord)
			g.User, g.IsCooperative = "alice", true
			g.Join(p, livegroup.Libraries...)
			g.AwaitProgress()
			for _, round := range [][2]string{
				{"copying", "waiting until no member"}, {"removing the members", "updating"}, {"reading", "deleting"},
			} {
				g.failOverAt(admin.OwnerKcoord, round[0])
				g.failOverAt(admin.OwnerBroker, round[1])
			}
			g.Leave(p, livegroup.Libraries...)
		})
	}
}

// startSecuredQuorum starts three gateways that use SASL with clients and brokers, and TLS among each other. They leave
// new groups to the broker.
func startSecuredQuorum(t *testing.T, brokers rig.Brokers) *rig.Cluster {
	var nodes []*rig.Node
	for range 3 {
		n := rig.NewGateway(brokers[0].For(t), quickGroups(rig.Settings{
			"broker.groups": ".*", "upstream": brokers[0].Listeners()["CLIENT"].Address, "upstream.security.protocol": "SASL_PLAINTEXT",
			"upstream.sasl.mechanism": "PLAIN", "upstream.sasl.username": "kcoord", "upstream.sasl.password": "kcoord",
			"listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT", "authentication.timeout.ms": "60000",
			"quorum.ssl.keystore.type": "PEM", "quorum.ssl.keystore.location": rig.SecuredFile("kcoord.pem"),
			"quorum.ssl.truststore.type": "PEM", "quorum.ssl.truststore.location": rig.SecuredFile("ca.crt"),
		}))
		n.Settings["listeners"] = "CLIENT://" + n.Settings["listen"]
		delete(n.Settings, "listen")
		nodes = append(nodes, n)
	}
	quorum := rig.QuorumOf(nodes...)
	rig.StartStatic(nodes)
	return quorum
}

// leader reads the metrics, because the rig's requests do not authenticate.
func (g *movingGroup) leader() *rig.Node {
	var i int
	rig.Await(g.t, "a leader", func() bool {
		i = slices.IndexFunc(g.kcoord.Nodes, func(n *rig.Node) bool { return n.HasMetric("kcoord_quorum_leader 1") })
		return i >= 0
	})
	return g.kcoord.Nodes[i]
}

// failOverAt begins a move, and kills the leader at a step. The members must go on. Then it completes the move.
func (g *movingGroup) failOverAt(to, step string) {
	g.t.Helper()
	g.During(func() {
		rig.Retry(g.t, "the step "+step, func() error { return g.apply(to, step) })
		g.leader()
	})
	g.kcoord.Start()
	g.AwaitProgress()
	_, resumed, _ := strings.Cut(g.leader().Log(), `"phase":`)
	g.t.Logf("killed at %q; the next leader has resumed the phase %.10s", step, resumed)
	g.During(func() { rig.Retry(g.t, "the move to "+to, func() error { return g.apply(to, "") }) })
	g.AwaitProgress()
}

// apply moves the group. If step is not empty, it kills the leader when that step is reported.
func (g *movingGroup) apply(to, step string) error {
	leader := g.leader()
	conn, err := grpc.NewClient(leader.Settings["admin"], grpc.WithTransportCredentials(insecure.NewCredentials()))
	rig.Check(g.t, err)
	defer conn.Close()
	stream, err := adminpb.NewMovesClient(conn).ApplyMoves(g.t.Context(), &adminpb.MovesRequest{To: to, Groups: []string{g.ID}})
	for err == nil {
		var resp *adminpb.MovesResponse
		resp, err = stream.Recv()
		for _, r := range resp.GetMoves() {
			switch {
			case step != "" && strings.HasPrefix(r.GetDetail(), step):
				leader.Kill()
				return nil
			case step == "" && (r.GetStatus() == "moved" || r.GetStatus() == "unchanged"):
				return nil
			case r.GetStatus() != "running":
				return fmt.Errorf("%s: %s", r.GetStatus(), r.GetDetail())
			}
		}
	}
	return err
}
