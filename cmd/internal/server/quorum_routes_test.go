package server

import (
	"cmp"
	"maps"
	"testing"
	"time"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/storage/quorum"
)

func TestRoutes(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(leader, b *info)
		want   string // the gateway of each broker, or "-" for the one that is asked
	}{
		"healthy":          {change: func(_, _ *info) {}, want: "abcabc"},
		"silent":           {change: func(leader, _ *info) { leader.Silent = []int32{1} }, want: "aacacc"},
		"leaving":          {change: func(_, b *info) { b.IsLeaving = true }, want: "aacacc"},
		"without brokers":  {change: func(_, b *info) { b.HasBroker = false }, want: "aacacc"},
		"not registered":   {change: func(_, b *info) { *b = info{} }, want: "aacacc"},
		"without one port": {change: func(_, b *info) { delete(b.Ports["L"], 4) }, want: "abcacc"},
		"older release":    {change: func(_, b *info) { b.Ports = nil }, want: "------"},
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
		var s quorum.Status
		for node := range int32(3) {
			s.Voters = append(s.Voters, quorum.Member{Node: node, Info: infos[node].encode()})
		}
		s.Leader = s.Voters[0]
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

func TestRoutesOfACutOffLeader(t *testing.T) {
	var s quorum.Status
	for node, host := range []string{"a", "b", "c"} {
		ports := map[int32]proxy.Address{0: {Host: host, Port: 10}, 1: {Host: host, Port: 11}, 2: {Host: host, Port: 12}}
		i := info{Port: 1, HasBroker: true, Ports: map[string]map[int32]proxy.Address{"L": ports}}
		for host == "c" && len(i.Ports["L"]) > 0 { // it closes one port after the other, just before the cut
			next := info{Port: 1, Ports: map[string]map[int32]proxy.Address{"L": maps.Clone(i.Ports["L"])}}
			delete(next.Ports["L"], int32(len(i.Ports["L"])-1))
			next.ClosedPorts = next.portsClosedSince(i)
			i = next
		}
		s.Voters = append(s.Voters, quorum.Member{Node: int32(node), Info: i.encode()})
	}
	s.Leader = quorum.Member{Info: info{Silent: []int32{1, 2}}.encode()}
	var working workingPorts
	working.addresses.Store("b:10", true)
	working.addresses.Store("c:11", true)
	want := map[int32]proxy.Address{0: {Host: "b", Port: 10}, 1: {Host: "c", Port: 11}}
	if got := routes(working.votersToRoute(s), "L"); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRosterAge(t *testing.T) {
	var r rosterAge
	now := time.Now()
	for _, step := range []struct {
		name   string
		status quorum.Status
		want   time.Duration
	}{
		{"idle", quorum.Status{HasLeader: true, Applied: 5}, 0},
		{"in an election", quorum.Status{Applied: 5}, time.Second},
		{"busy", quorum.Status{HasLeader: true, Applied: 6, Lag: 1}, 0},
		{"with a full disk", quorum.Status{HasLeader: true, Applied: 6, Lag: 1}, time.Second},
		{"still full", quorum.Status{HasLeader: true, Applied: 6, Lag: 2}, 2 * time.Second},
	} {
		now = now.Add(time.Second)
		if got := r.update(step.status, now); got != step.want {
			t.Errorf("%s: got %s, want %s", step.name, got, step.want)
		}
	}
}
