package server

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/wait"
)

// portStates has a letter for each second: L for a leader, n for no leader, x for a closed port, and s for silence.
// Its last letter lasts forever.
type portStates string

func (l portStates) at(elapsed time.Duration) byte { return l[min(int(elapsed.Seconds()), len(l)-1)] }

func TestWorkingPorts(t *testing.T) {
	for name, tc := range map[string]struct {
		self, gateway portStates
		sibling       portStates // another broker's port at the same gateway, if it differs
		other         portStates // a third gateway
		want          string     // for each second, whether the gateway's port counts as working
	}{
		"this node has a leader":       {self: "L", gateway: "L", other: "L", want: "----"},
		"this node finds a leader":     {self: "nnnL", gateway: "L", other: "L", want: "-++--"},
		"nobody has a leader":          {self: "n", gateway: "n", other: "n", want: "------"},
		"election":                     {self: "n", gateway: "LLnnnL", other: "LLnnnL", want: "-+++++++"},
		"two elections":                {self: "n", gateway: "LLnnnLnnnL", other: "L", want: "-++++++++++"},
		"loses its leader":             {self: "n", gateway: "LLn", other: "L", want: "-++++---"},
		"dies":                         {self: "n", gateway: "LLx", other: "LLx", want: "-+--"},
		"dies in an election":          {self: "n", gateway: "LLnx", other: "L", want: "-++--"},
		"vanishes":                     {self: "n", gateway: "LLs", other: "LLs", want: "-++++--"},
		"vanishes late":                {self: "n", gateway: "LLLLLLLLLLLs", other: "s", want: "-+++++++++++++++++--"},
		"returns":                      {self: "n", gateway: "LLssL", other: "L", want: "-++++-+++"},
		"elected beside a silent node": {self: "n", gateway: "nnL", other: "s", want: "--++++"},
		"has a silent port":            {self: "n", gateway: "LLxL", sibling: "s", other: "L", want: "-+-++"},
		"late election":                {self: "n", gateway: "LLLLLLLLLLLLLLLnnnL", other: "L", want: "-++++++++++++++++++++"},
		"loses its leader late":        {self: "n", gateway: "LLLLLLLLLLLn", other: "L", want: "-+++++++++++++++++--"},
		"this node is cut off twice":   {self: "nnnnnnnnnnnLLLLLn", gateway: "L", other: "L", want: "-++++++++++++++-++"},
		"opens a port in an election":  {self: "n", gateway: "LLxn", sibling: "LLLn", other: "L", want: "-+----"},
	} {
		run := func(t *testing.T) {
			start := time.Now()
			ports := map[string]portStates{"b:1": tc.gateway, "b:2": tc.gateway, "b:10": tc.gateway, "b:11": tc.gateway, "c:1": tc.other, "c:10": tc.other}
			if tc.sibling != "" {
				ports["b:11"] = tc.sibling
			}
			probe := func(ctx context.Context, p peerPort) upstream.Responder {
				state := ports[p.address].at(time.Since(start))
				if state == 's' {
					_ = wait.Sleep(ctx, 3*time.Second+time.Millisecond)
				}
				return upstream.Responder{HasLeader: state == 'L', LacksLeader: state == 'n'}
			}
			working := &workingPorts{probe: probe, electionWait: 2600 * time.Millisecond}
			go working.watch(t.Context(), func() []otherGateway {
				if tc.self.at(time.Since(start)) == 'L' {
					return nil
				}
				return []otherGateway{
					{node: 1, bootstrapPorts: []peerPort{{address: "c:1"}}, brokerPorts: []peerPort{{address: "c:10"}}},
					{node: 2, bootstrapPorts: []peerPort{{address: "b:1"}, {address: "b:2"}}, brokerPorts: []peerPort{{address: "b:11"}, {address: "b:10"}}},
				}
			})
			time.Sleep(time.Second / 2)
			got := ""
			for range tc.want {
				got += map[bool]string{true: "+", false: "-"}[working.has("b:10")]
				time.Sleep(time.Second)
			}
			if got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		}
		t.Run(name, func(t *testing.T) { synctest.Test(t, run) })
	}
}

func TestGatewayWithoutLeaderGetsOneProbe(t *testing.T) {
	var probes atomic.Int32
	working := workingPorts{probe: func(context.Context, peerPort) upstream.Responder {
		probes.Add(1)
		return upstream.Responder{LacksLeader: true}
	}}
	working.probeGateway(t.Context(), otherGateway{bootstrapPorts: []peerPort{{address: "b:1"}}, brokerPorts: []peerPort{{address: "b:10"}, {address: "b:11"}}})
	working.probes.Wait()
	if got := probes.Load(); got != 1 {
		t.Errorf("got %d probes, want 1", got)
	}
}
