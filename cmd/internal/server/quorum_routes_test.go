package server

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/internal/peer/reroute"
	"github.com/kcoord/kcoord/storage/quorum"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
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

// TestClaimsDelayAMove follows broker 1 from gateway b, which stops, to gateway a.
func TestClaimsDelayAMove(t *testing.T) {
	portOf := func(host string) map[string]map[int32]proxy.Address {
		return map[string]map[int32]proxy.Address{"L": {1: {Host: host}}}
	}
	for name, tc := range map[string]struct {
		change  func(a, b *info)
		named   string
		state   reroute.State // of b's gate
		hasLeft bool
	}{
		"running":        {func(_, b *info) { b.IsLeaving = false }, "b", reroute.Assigned, false},
		"draining":       {func(_, _ *info) {}, "b", reroute.Draining, false},
		"drained":        {func(_, b *info) { b.Claims = nil }, "a", reroute.Moved, true},
		"silent":         {func(a, _ *info) { a.Silent = []int32{1} }, "a", reroute.Moved, false},
		"no successor":   {func(a, _ *info) { a.HasBroker = false }, "", reroute.Unrouted, true},
		"shared address": {func(a, _ *info) { a.Ports = portOf("b") }, "b", reroute.Assigned, true},
	} {
		a := info{Port: 1, HasBroker: true, Ports: portOf("a")}
		b := info{Port: 1, HasBroker: true, Ports: portOf("b"), Claims: portOf("b"), IsLeaving: true}
		tc.change(&a, &b)
		s := quorum.Status{Voters: []quorum.Member{{Node: 0, Info: a.encode()}, {Node: 1, Info: b.encode()}}}
		s.Leader, s.Self = s.Voters[0], s.Voters[1]
		voters, _ := votersToRoute(s)
		assigned := routes(voters, "L")
		named := withClaims(assigned, voters, "L")[1]
		if state := gateState(proxy.Address{Host: "b"}, assigned[1], named); named.Host != tc.named || state != tc.state || hasLeft(s) != tc.hasLeft {
			t.Errorf("%s: clients get %q, the gate's state is %d, and b has left: %t", name, named.Host, state, hasLeft(s))
		}
	}
}

// TestNewGatewayTakesOverProducers lets a second gateway join, which gets broker 1.
func TestNewGatewayTakesOverProducers(t *testing.T) {
	t.Parallel()
	brokers := must(kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, "orders")))
	defer brokers.Close()
	var forwarded atomic.Int32
	brokers.ControlKey(kmsg.Produce.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		brokers.KeepControl()
		forwarded.Add(1)
		return req.ResponseKind(), nil, true
	})
	g := "gateway.listen=0=127.0.0.1:0,1=127.0.0.1:0 upstream=" + brokers.ListenAddrs()[0]
	all := startQuorum(t, g)
	addressOfBroker1 := func() string {
		listed := ask[*kmsg.MetadataResponse](t, all[0], 9, kmsg.NewPtrMetadataRequest()).Brokers
		b := listed[slices.IndexFunc(listed, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == 1 })]
		return fmt.Sprint(b.Host, ":", b.Port)
	}
	old := addressOfBroker1()
	producer := must(rawclient.Dial(old))
	defer producer.Close()
	var answered int32
	produce := func() (isAnswered bool) {
		req := &kmsg.ProduceRequest{Version: 7, Acks: -1}
		if _, err := rawclient.Do(producer, req, req.ResponseKind()); err != nil {
			return false
		}
		answered++
		return true
	}
	if !produce() {
		t.Fatal("the first request has failed")
	}
	addNode(t, all, g)
	eventually(t, func() error { return expect("the old connection works", produce(), false) })
	if now := addressOfBroker1(); now == old || forwarded.Load() != answered {
		t.Errorf("the address was %s and is %s; the broker got %d requests, and the producer %d responses", old, now, forwarded.Load(), answered)
	}
}
