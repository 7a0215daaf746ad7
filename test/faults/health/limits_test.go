//go:build kafka && full

package health

import (
	"fmt"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// brokerLimit is the number of connections that the broker accepts.
const brokerLimit = 130

// TestBrokerAtItsLimit lets clients fill the broker, and then gives kcoord a limit that leaves room for its own connections.
func TestBrokerAtItsLimit(t *testing.T) {
	b := rig.NewBrokers(t, 1, rig.Settings{"max.connections.per.ip": fmt.Sprint(brokerLimit)})[0]
	n := rig.NewSidecar(b, nil)
	b.Start()
	n.Start()
	s := &site{t: t, nodes: []*rig.Node{n}, topic: b.NewTopic(), client: []kgo.Opt{kgo.SeedBrokers(b.Client.Advertised)}, limit: limit}
	s.awaitHealth()
	leave := crowd(t, n)
	s.expect(fault{kind: "client-path", text: fmt.Sprint("check its limit.*: max.connections.per.ip=", brokerLimit), stopsClient: true})
	leave()
	s.awaitHealth()

	n.Stop()
	n.Settings["max.connections"] = fmt.Sprint(brokerLimit - 100)
	n.Start()
	n.AwaitReady()
	admin := kadm.NewClient(n.Address.Franz(t))
	var offsets kadm.Offsets
	offsets.AddOffset(s.topic, 0, 0, -1)
	rig.Check(t, admin.CommitAllOffsets(t.Context(), "before", offsets))
	defer crowd(t, n)()
	for i := range 100 {
		rig.Check(t, admin.CommitAllOffsets(t.Context(), fmt.Sprint("new", i), offsets))
	}
	rig.Await(t, "the mirror", func() bool {
		offset, err := b.Direct.Offset("new99", s.topic)
		return err == nil && offset == 0
	})
}

// crowd opens as many connections to a node as its broker accepts.
func crowd(t *testing.T, n *rig.Node) (leave func()) {
	request := kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrMetadataRequest(), 1)
	var clients []net.Conn
	for range brokerLimit {
		nc, err := net.Dial("tcp", string(n.Address))
		rig.Check(t, err)
		_, _ = nc.Write(request) // kcoord connects to the broker for this request, unless it has refused the client
		clients = append(clients, nc)
	}
	return func() {
		for _, nc := range clients {
			nc.Close()
		}
	}
}
