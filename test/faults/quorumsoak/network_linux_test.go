//go:build kafka && full

package quorumsoak

import (
	"maps"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// Each node has its own address, so all nodes use the same ports.
const quorumPort = "9093"

func (h *hosts) networkFaults() map[string]fault {
	only := func(n *rig.Node) []*rig.Node { return []*rig.Node{n} }
	return map[string]fault{
		"partition": func(s *soak, n *rig.Node) {
			defer h.drop(only(n), s.voters.Others(n), "")()
			h.partition(s.voters.Others(n), only(n), "")
		},
		"cut-link":     func(s *soak, n *rig.Node) { h.partition(only(n), s.voters.Others(n)[:1], "") },
		"cut-outgoing": func(s *soak, n *rig.Node) { h.partition(only(n), s.voters.Others(n), "") },
		"cut-incoming": func(s *soak, n *rig.Node) { h.partition(s.voters.Others(n), only(n), "") },
		// TCP soon stalls in both directions if one direction loses its packets. Behind a firewall, the connections that
		// the node opens keep working.
		"firewall": func(s *soak, n *rig.Node) { h.partition(s.voters.Others(n), only(n), "ipproto tcp dport "+quorumPort) },
	}
}

// createHosts gives each node a host. The admin API has no tokens, so it stays on the host's loopback.
func (h *hosts) createHosts() {
	for i, n := range h.nodes {
		n.ID = i + 1
		h.hostOf[n] = h.network.AddHost()
		host := h.hostOf[n].IP
		n.Wrapper, n.Address = h.hostOf[n].Wrapper(), rig.Address(host+":9092")
		maps.Copy(n.Settings, rig.Settings{
			"listen": string(n.Address), "quorum.listen": host + ":" + quorumPort, "gateway.listen": "1=" + host + ":9201",
			"http": host + ":9480",
		})
	}
}

func (h *hosts) partition(from, to []*rig.Node, selector string) {
	defer h.drop(from, to, selector)()
	h.hold()
}

// drop makes the router drop packets silently. The selector of ip-rule(8) limits the rule to some of the packets.
func (h *hosts) drop(from, to []*rig.Node, selector string) (heal func()) {
	var heals []func()
	for _, sender := range from {
		for _, receiver := range to {
			heals = append(heals, h.network.Drop(h.hostOf[sender], h.hostOf[receiver], selector))
		}
	}
	return func() {
		for _, heal := range heals {
			heal()
		}
	}
}
