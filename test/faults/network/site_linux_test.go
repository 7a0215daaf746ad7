//go:build kafka && full

package network

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// site has three gateways with a host each, and two brokers that share one. The faults hit the second broker.
type site struct {
	*rig.Cluster
	network    *rig.Network
	hosts      map[*rig.Node]rig.Host
	brokerHost rig.Host
	broker     *rig.Broker
}

func startSite(t *testing.T, network *rig.Network) *site {
	brokers := rig.NewBrokers(t, 2, rig.Settings{"broker.session.timeout.ms": "600000"}) // a paused broker stays a leader
	s := &site{network: network, hosts: map[*rig.Node]rig.Host{}, brokerHost: network.AddHost(), broker: brokers[1]}
	for _, b := range brokers {
		internal := b.Listeners()["INTERNAL"]
		for _, l := range []*rig.Listener{b.Client, internal} {
			l.Address = s.brokerHost.IP + ":" + portOf(l.Address)
			l.Advertised = l.Address
		}
		b.Wrapper, b.Direct = s.brokerHost.Wrapper(), rig.Address(internal.Address)
	}
	brokers.Start()
	var nodes []*rig.Node
	for range 3 {
		h := network.AddHost()
		n := rig.NewGateway(s.broker, rig.Settings{
			"listen": h.IP + ":9092", "quorum.listen": h.IP + ":9093", "gateway.listen": "*=" + h.IP + ":9200", "http": h.IP + ":9480",
		})
		n.Wrapper, s.hosts[n] = h.Wrapper(), h
		nodes = append(nodes, n)
	}
	s.Cluster = rig.QuorumOf(nodes...)
	rig.SecureQuorum(t, nodes)
	s.Form()
	return s
}

func portOf(address string) string { return address[strings.LastIndex(address, ":")+1:] }

// portAt returns a gateway's port for the broker.
func (s *site) portAt(n *rig.Node) rig.Address {
	return rig.Address(fmt.Sprint(s.hosts[n].IP, ":", 9200+s.broker.ID))
}

// createTopic puts a topic's only replica on the broker.
func (s *site) createTopic(t *testing.T, name string) {
	resp, err := rig.Ask[*kmsg.CreateTopicsResponse](s.broker.Direct, &kmsg.CreateTopicsRequest{
		Version: 4, TimeoutMillis: 60_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: name, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(s.broker.ID)}}},
		}},
	})
	rig.Check(t, err)
	rig.Check(t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

// connect returns a connection for which a gateway has connected to the broker. It has no deadline.
func (s *site) connect(t *testing.T, n *rig.Node) (c *rawclient.Conn) {
	rig.Retry(t, "a connection to the broker", func() (err error) {
		if c, err = rawclient.Dial(string(s.portAt(n))); err != nil {
			return err
		}
		if _, err = rawclient.Do(c, metadata, metadata.ResponseKind()); err != nil {
			c.Close()
		}
		return err
	})
	t.Cleanup(func() { c.Close() })
	rig.Check(t, c.SetDeadline(time.Time{}))
	return c
}

// cut drops a gateway's packets to the broker until the test ends.
func (s *site) cut(t *testing.T, n *rig.Node) {
	t.Cleanup(s.network.Drop(s.hosts[n], s.brokerHost, "ipproto tcp dport "+portOf(s.broker.Client.Address)))
}

// forgetConnections is like cut, but new connections work, as behind a firewall that has lost its table.
func (s *site) forgetConnections(t *testing.T, n *rig.Node) {
	args := append(s.hosts[n].Wrapper(), "ss", "-Htn", "state", "established", "dst", s.broker.Client.Address)
	out, err := exec.Command(args[0], args[1:]...).Output()
	rig.Check(t, err)
	for line := range strings.Lines(string(out)) {
		t.Cleanup(s.network.Drop(s.hosts[n], s.brokerHost, "ipproto tcp sport "+portOf(strings.Fields(line)[2])))
	}
}

// addressOf returns an address whose requests all use one connection. The rig opens a new one for each request.
func addressOf(t *testing.T, c net.Conn) rig.Address {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	rig.Check(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			copyFrame(c, client)
			copyFrame(client, c)
			client.Close()
		}
	}()
	return rig.Address(l.Addr().String())
}

func copyFrame(to io.Writer, from io.Reader) {
	var size int32
	if binary.Read(io.TeeReader(from, to), binary.BigEndian, &size) == nil {
		io.CopyN(to, from, int64(size))
	}
}
