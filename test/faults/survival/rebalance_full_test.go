//go:build kafka && full

package survival

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestRebalanceWithSidecar(t *testing.T) {
	s := rig.StartSite(rig.Sidecars, rig.NewBrokers(t, 1, nil), nil)
	testRebalances(t, s.Broker(), s.Node().Address)
}

func TestRebalanceWithQuorum(t *testing.T) {
	s := rig.StartSite(rig.Gateways, rig.StartBrokers(t, 2, nil), nil)
	testRebalances(t, s.Broker(), s.Kcoord.Others(s.Kcoord.Leader())[0].Address)
}
