//go:build kafka

package securitytest

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kcoord/kcoord/test/helpers/livegroup"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestGroupOfTheBrokerPassesThroughWithSASL begins with a member that bypasses kcoord. The others log in as alice.
func TestGroupOfTheBrokerPassesThroughWithSASL(t *testing.T) {
	k := sharedCluster()
	broker, at := k.Brokers[0].For(t), rig.Address(k.startGateway(t).at["CLIENT"])
	seeds := rig.Alone(&rig.Node{Address: broker.Direct})
	g := livegroup.New(t, broker, seeds)
	k.Grant(t, "kcoord", rig.OnGroup(g.ID, kmsg.ACLOperationDescribe))
	g.Join(rig.Classic, "franz")
	g.AwaitProgress()
	g.Leave(rig.Classic, "franz")

	seeds.Nodes[0].Address, g.User = at, "alice"
	g.Join(rig.Classic, livegroup.Libraries...)
	g.AwaitProgress()
	g.Leave(rig.Classic, livegroup.Libraries...)

	unauthorized := kadm.NewClient(at.Franz(t, kgo.SASL(plain.Auth{User: "none", Pass: "none"}.AsMechanism())))
	if _, err := unauthorized.FetchOffsets(t.Context(), g.ID); !errors.Is(err, kerr.GroupAuthorizationFailed) {
		t.Errorf("a user without rights fetches offsets: %v", err)
	}
	if listed, err := unauthorized.ListGroups(t.Context()); err != nil || len(listed) > 0 {
		t.Errorf("a user without rights lists %v: %v", listed.Groups(), err)
	}
}
