//go:build kafka && full

package health

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestBrokerAtItsLimit(t *testing.T) {
	const places = 40
	b := rig.NewBrokers(t, 1, rig.Settings{"max.connections.per.ip": "40"})[0]
	n := rig.NewSidecar(b, nil)
	b.Start()
	n.Start()
	s := &site{t: t, nodes: []*rig.Node{n}, topic: b.NewTopic(), client: []kgo.Opt{kgo.SeedBrokers(b.Client.Advertised)}, limit: limit}
	s.awaitHealth()

	request := kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrMetadataRequest(), 1)
	var clients []net.Conn
	for range places {
		nc, err := net.Dial("tcp", b.Client.Advertised)
		rig.Check(t, err)
		defer nc.Close()
		_, err = nc.Write(request) // kcoord connects to the broker for this request
		rig.Check(t, err)
		clients = append(clients, nc)
	}
	s.expect(fault{kind: "client-path", text: "raise its limit.*: max.connections.per.ip=40", stopsClient: true})
	for _, nc := range clients {
		nc.Close()
	}
	s.awaitHealth()
}
