//go:build kafka

package gatewaytest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	groupTool    = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"
	groupsTool   = "org.apache.kafka.tools.GroupsCommand"
	configTool   = "org.apache.kafka.tools.ConfigCommand"
	offsetTool   = "org.apache.kafka.tools.GetOffsetShell"
	versionTool  = "org.apache.kafka.tools.BrokerApiVersionsCommand"
	consoleTool  = "org.apache.kafka.tools.consumer.ConsoleConsumer"
	clusterTool  = "org.apache.kafka.tools.ClusterTool"
	reassignTool = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"
	logDirsTool  = "org.apache.kafka.tools.LogDirsCommand"
)

func TestMain(m *testing.M) { rig.Main(m) }

// sharedBrokers returns the brokers, and a second listener of each one that advertises the address of a sidecar.
var sharedBrokers = sync.OnceValues(func() (brokers rig.Brokers, forSidecars []*rig.Listener) {
	brokers = rig.NewBrokers(rig.Shared(), 3, rig.Settings{"broker.session.timeout.ms": "6000", "broker.heartbeat.interval.ms": "500"})
	for _, b := range brokers {
		b.Settings["broker.rack"] = fmt.Sprint("rack", b.ID)
		l := b.Listen("SIDECAR", "PLAINTEXT")
		l.Advertised = freeport.Address()
		forSidecars = append(forSidecars, l)
	}
	brokers.Start()
	return brokers, forSidecars
})

// heartbeat is also the time after which librdkafka gives up a ConsumerGroupHeartbeat.
const heartbeat = 500 * time.Millisecond

var quickRebalances = rig.Settings{"group.initial.rebalance.delay.ms": "0"}.WithHeartbeats(heartbeat)

// gateway is a test's own kcoord in front of the shared brokers.
type gateway struct {
	*rig.Node
	t       *testing.T
	brokers rig.Brokers
	ports   map[int32]string // kcoord's address for each broker
}

// startGateway starts a gateway, and creates a topic. The gateway must discover broker 3 by itself.
func startGateway(t *testing.T, topic string, partitions int32, replicas int16) *gateway {
	t.Helper()
	brokers, _ := sharedBrokers()
	first := brokers[0].For(t)
	first.CreateTopic(topic, partitions, replicas)
	g := &gateway{Node: rig.NewGateway(first, quickRebalances), t: t, brokers: brokers, ports: map[int32]string{}}
	g.Settings["upstream"] = brokers[0].Client.Address + "," + brokers[1].Client.Address
	for i, port := range strings.Split(g.Settings["gateway.listen"], ",") {
		_, g.ports[int32(brokers[i].ID)], _ = strings.Cut(port, "=")
	}
	g.Start()
	g.AwaitReady()
	return g
}

// client returns a franz-go client. The test fails if the client connects to a broker directly.
func (g *gateway) client(options ...kgo.Opt) *kgo.Client {
	g.t.Helper()
	allowed := []string{string(g.Address), g.ports[1], g.ports[2], g.ports[3]}
	return g.Franz(g.t, append(options, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if !slices.Contains(allowed, address) {
			g.t.Errorf("a client connects to %s and bypasses kcoord", address)
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}))...)
}
