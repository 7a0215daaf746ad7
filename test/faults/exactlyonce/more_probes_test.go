//go:build kafka && full

package exactlyonce

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func init() {
	maps.Copy(probes, map[string]func(*probe){
		"late-marker-v1":      func(p *probe) { p.lateMarker(p.backs[0].Hold, func() {}, kgo.MaxVersions(kversion.V3_7_0())) },
		"late-marker-restart": func(p *probe) { p.lateMarker(p.backs[0].HoldSilently, p.restart) },
		"slow-marker":         func(p *probe) { p.lateMarker(p.backs[0].HoldSilently, func() {}) }, // kcoord times out
		"late-produce":        func(p *probe) { p.lateProduce(p.backs[0].HoldSilently, p.restart) },
	})
}

func TestGatewayProbes(t *testing.T) { runProbes(t, 3, gateways(1)) }

func (p *probe) restart() {
	p.Kcoord.Kill()
	p.Kcoord.Start()
}

// TestBrokerWithoutController runs a gateway while the broker that it asks first has lost the controller.
func TestBrokerWithoutController(t *testing.T) {
	brokers := newBrokers(t, 3)
	link := proxyControllerOfLastBroker(t, brokers)
	brokers.Start()
	cutOff := func(t *testing.T) {
		awaitBrokers := func(count int) {
			rig.Await(t, fmt.Sprint(count, " active brokers"), func() bool {
				resp, _ := rig.Ask[*kmsg.MetadataResponse](brokers[0].Direct, &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{}})
				return len(resp.Brokers) == count
			})
		}
		awaitBrokers(3)
		link.Block()
		t.Cleanup(link.Unblock)
		awaitBrokers(2)
	}

	// This probe is first, because a broker that has handed out a producer id has more in reserve.
	t.Run("no-ids", func(t *testing.T) {
		s := startProxied(t, brokers, gateways(1))
		cutOff(t)
		s.Kcoord.NewProducer("no-ids", rig.V1) // fails the test unless kcoord gets an id from another broker
	})

	// The broker does not know a new topic. kcoord must not conclude that the topic is deleted and needs no marker.
	t.Run("stale-broker", func(t *testing.T) {
		p := newProbe(startProxied(t, brokers, gateways(1)), "known")
		client := p.newClient()
		p.begin(client, "first")
		rig.Check(t, client.EndTransaction(t.Context(), kgo.TryCommit))
		cutOff(t)
		p.topic = p.Topic("new", 1)
		rig.Retry(t, "a topic on the first two brokers", func() error { return p.topic.Create(t.Context(), 2) })
		p.begin(client, "second")
		rig.Check(t, client.EndTransaction(t.Context(), kgo.TryCommit))
		p.expectCommitted("second")
		resp, err := rig.Ask[*kmsg.MetadataResponse](brokers[2].Direct, &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: new("new")}}})
		rig.Check(t, err)
		if resp.Topics[0].ErrorCode == 0 {
			t.Error("the last broker knows the new topic, so it was not cut off")
		}
	})
}

// proxyControllerOfLastBroker gives the brokers a static controller quorum. In a dynamic one, the last broker would
// learn the controller's real address and bypass the proxy.
func proxyControllerOfLastBroker(t *testing.T, brokers rig.Brokers) *lateproxy.Proxy {
	first, last := brokers[0], brokers[len(brokers)-1]
	controller := first.Settings["controller.quorum.bootstrap.servers"]
	for _, b := range brokers {
		delete(b.Settings, "controller.quorum.bootstrap.servers")
		b.Settings["controller.quorum.voters"] = "1@" + controller
		b.ClusterID = "c3RhdGljc3RhdGljc3RhdA"
	}

	// A broker fetches its metadata from the controller's advertised address. So the last one needs a listener of its own.
	own := first.Listen("PROXIED", "PLAINTEXT")
	link := lateproxy.StartAt(t, freeport.Address(), own.Address)
	own.Advertised = link.Addr()
	first.Settings["controller.listener.names"] = "CONTROLLER,PROXIED"
	last.Settings["controller.listener.names"], last.Settings["controller.quorum.voters"] = "PROXIED", "1@"+link.Addr()
	last.Settings["listener.security.protocol.map"] = "PROXIED:PLAINTEXT,PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT"

	// The rig would format the controller with --standalone, which makes the quorum dynamic.
	_, err := rig.Tool(t, "kafka.tools.StorageTool", "format", "-t", first.ClusterID, "-c", first.PropertiesFile())
	rig.Check(t, err)
	return link
}
