package quorumsetup

import (
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/config"
)

func TestNodeIDOfHost(t *testing.T) {
	for address, want := range map[string]int32{
		"kcoord-0.kcoord-nodes.ns1.svc:9096": 0, "k8s-kcoord-12:9096": 12, "kc3:9096": 3, "kc03.example.com:9096": 3,
		"kcoord.zone1:9096": -1, "10.0.0.1:9096": -1, "[fe80::a1]:9096": -1, "kc12345678901:9096": -1, "": -1,
	} {
		var c config.Config
		c.Quorum.Advertise = address
		if NodeIDOfHost(c) != want {
			t.Errorf("%s: the id is %d, want %d", address, NodeIDOfHost(c), want)
		}
	}
}
