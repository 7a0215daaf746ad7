package server

import (
	"cmp"
	"testing"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/storage/quorum"
)

func TestRoutes(t *testing.T) {
	for name, tc := range map[string]struct {
		change   func(leader, b *info)
		noLeader bool
		want     string // the gateway of each broker, or "-" for the one that is asked
	}{
		"healthy":          {change: func(_, _ *info) {}, want: "abcabc"},
		"silent":           {change: func(leader, _ *info) { leader.Silent = []int32{1} }, want: "aacacc"},
		"leaving":          {change: func(_, b *info) { b.IsLeaving = true }, want: "aacacc"},
		"without brokers":  {change: func(_, b *info) { b.HasBroker = false }, want: "aacacc"},
		"not registered":   {change: func(_, b *info) { *b = info{} }, want: "aacacc"},
		"without one port": {change: func(_, b *info) { delete(b.Ports["L"], 4) }, want: "abcacc"},
		"older release":    {change: func(_, b *info) { b.Ports = nil }, want: "------"},
		"no leader":        {change: func(_, _ *info) {}, noLeader: true, want: "------"},
	} {
		var infos []info
		for _, host := range []string{"a", "b", "c"} {
			ports := map[int32]proxy.Address{}
			for broker := range int32(6) {
				ports[broker] = proxy.Address{Host: host}
			}
			infos = append(infos, info{Port: 1, HasBroker: true, Ports: map[string]map[int32]proxy.Address{"L": ports}})
		}
		tc.change(&infos[0], &infos[1])
		s := quorum.Status{HasLeader: !tc.noLeader}
		for _, node := range []int32{2, 0, 1} {
			s.Voters = append(s.Voters, quorum.Member{Node: node, Info: infos[node].encode()})
		}
		s.Leader = s.Voters[1]
		voters, agrees := votersToRoute(s)
		got := ""
		for broker := range int32(6) {
			got += cmp.Or(routes(voters, "L")[broker].Host, "-")
		}
		if got != tc.want || agrees == (name == "older release") {
			t.Errorf("%s: got %s, want %s; the voters agree: %t", name, got, tc.want, agrees)
		}
	}
}
