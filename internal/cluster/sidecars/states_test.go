package sidecars

import (
	"fmt"
	"testing"
)

// beside returns the brokers 1 and 2, whose sidecars have their ports, and which replicate without them.
func beside() Facts {
	f := Facts{
		Placement: Placement{Live: []int32{1, 2}, Replicas: map[string][]int32{OffsetsTopic: {1, 2}}},
		Settings:  map[int32]map[string]string{},
	}
	var nodes []Node
	for id := range int32(3) {
		id++
		f.Settings[id] = map[string]string{
			listenersKey: "CLIENT://127.0.0.1:19093", advertisedKey: fmt.Sprintf("CLIENT://k%d:9093,INTERNAL://k%[1]d:9091", id), interBrokerKey: "INTERNAL",
		}
		nodes = append(nodes, Node{ID: id, Broker: id, Addresses: []string{fmt.Sprintf("k%d:9093", id)}, Shared: &SharedPorts{Upstreams: []string{"127.0.0.1:19093"}}})
	}
	f.addSidecars(nodes[:2], map[int32]int32{})
	return f
}

// takeAll gives the sidecars of some brokers the inter-broker listener too.
func takeAll(f *Facts, brokers ...int32) {
	for _, id := range brokers {
		f.Sidecars[id] = append(f.Sidecars[id], fmt.Sprintf("k%d:9091", id))
		f.Shared[id] = SharedPorts{Upstreams: []string{"127.0.0.1:19093", "127.0.0.1:19091"}}
		f.Settings[id][listenersKey] += ",INTERNAL://127.0.0.1:19091"
	}
}

func TestStates(t *testing.T) {
	add := func(f *Facts) { f.Live = append(f.Live, 3) }
	for name, c := range map[string]struct {
		facts  Facts
		change func(*Facts)
		want   string // the states, and the replicas without a sidecar
	}{
		"a sidecar for each broker":     {beside(), func(*Facts) {}, "map[1:present 2:present] []"},
		"a new broker":                  {beside(), add, "map[1:present 2:present 3:absent] []"},
		"a new broker with a replica":   {beside(), func(f *Facts) { add(f); f.Replicas[OffsetsTopic] = f.Live }, "map[1:present 2:present 3:absent] [3]"},
		"a new broker, and no settings": {beside(), func(f *Facts) { add(f); f.Settings, f.Shared = nil, nil }, "map[1:present 2:present 3:unknown] []"},
		"a broker has its port":         {beside(), func(f *Facts) { f.Settings[2][listenersKey] = "CLIENT://:9093" }, "map[1:present 2:unmoved] [2]"},
		"a broker was never seen":       {beside(), func(f *Facts) { f.Live = []int32{1}; delete(f.Settings, 2) }, "map[1:present 2:unknown] []"},
		"a node has gone":               {beside(), func(f *Facts) { f.Gone[2] = true }, "map[1:present 2:gone] []"},
		"a node has gone, and is not advertised": {beside(), func(f *Facts) {
			f.Gone[2], f.Settings[2][advertisedKey] = true, "CLIENT://k2:9092"
		}, "map[1:present 2:unadvertised] [2]"},
		"a machine has gone": {beside(), func(f *Facts) {
			f.Live, f.Replicas[OffsetsTopic], f.Gone[2] = []int32{1}, []int32{1}, true
		}, "map[1:present 2:gone] []"},
		"brokers verify before the first take": {beside(), func(f *Facts) { f.Settings[1][VerificationKey] = "true" }, "map[1:present 2:present] []"},
		"one sidecar has all listeners":        {beside(), func(f *Facts) { takeAll(f, 1) }, "map[1:present 2:present] []"},
		"brokers verify too early":             {beside(), func(f *Facts) { takeAll(f, 1); f.Settings[1][VerificationKey] = "true" }, "map[1:present 2:bypassed] [2]"},
		"the sidecars are starting":            {beside(), func(f *Facts) { add(f); f.AwaitsSidecars = true }, "map[1:unknown 2:unknown 3:unknown] []"},

		"coordinator brokers":   {split(), func(*Facts) {}, "map[1:not-needed 2:not-needed 3:present 4:present] []"},
		"unknown replicas":      {split(), func(f *Facts) { f.Err = fmt.Errorf("denied") }, "map[1:unknown 2:unknown 3:present 4:present] []"},
		"nothing verifies":      {split(), func(f *Facts) { f.Settings[1] = map[string]string{VerificationKey: "false"} }, "map[1:absent 2:not-needed 3:present 4:present] []"},
		"one sidecar is passed": {split(), func(f *Facts) { f.Sidecars[3] = []string{"k3:9192"} }, "map[1:not-needed 2:not-needed 3:bypassed 4:present] [3]"},
		"a wrong address":       {split(), func(f *Facts) { f.Sidecars[3] = []string{"k3:1"} }, "map[1:not-needed 2:not-needed 3:unadvertised 4:present] [3]"},
	} {
		c.change(&c.facts)
		without, _ := c.facts.ReplicasWithoutSidecar(c.facts.States())
		if got := fmt.Sprint(c.facts.States(), without); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestRunningNodeReplacesOneThatHasGone(t *testing.T) {
	old, replacement := Node{ID: 1, Broker: 1, Addresses: []string{"old:1"}, IsGone: true}, Node{ID: 2, Broker: 1, Addresses: []string{"new:1"}}
	for _, nodes := range [][]Node{{old, replacement}, {replacement, old}} {
		var f Facts
		f.addSidecars(nodes, map[int32]int32{})
		if got := fmt.Sprint(f.States(), f.Sidecars); got != "map[1:present] map[1:[new:1]]" {
			t.Errorf("%+v: %s", nodes, got)
		}
	}
}
