//go:build kafka && full

package exactlyonce

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// gateways returns the layout with some gateways. They ask the last broker first.
func gateways(count int) layout {
	return func(s *proxied) (nodes []*rig.Node) {
		var upstream []string
		for _, b := range s.Brokers {
			s.backs = append(s.backs, lateproxy.StartAt(s.t, b.Client.Advertised, b.Client.Address))
			upstream = slices.Insert(upstream, 0, b.Client.Advertised)
		}
		for range count {
			var listen, advertise []string
			for _, b := range s.Brokers {
				port := freeport.Address()
				front := lateproxy.StartAt(s.t, freeport.Address(), port)
				s.fronts = append(s.fronts, front)
				listen, advertise = append(listen, fmt.Sprint(b.ID, "=", port)), append(advertise, fmt.Sprint(b.ID, "=", front.Addr()))
			}
			n := rig.NewNode(s.t, rig.Settings{
				"upstream":       strings.Join(upstream, ","),
				"gateway.listen": strings.Join(listen, ","), "gateway.advertise": strings.Join(advertise, ","),
			})
			front := lateproxy.StartAt(s.t, freeport.Address(), string(n.Address)) // a quorum sends clients here if n leads
			n.Settings["advertise"] = front.Addr()
			s.fronts, nodes = append(s.fronts, front), append(nodes, n)
		}
		return nodes
	}
}
