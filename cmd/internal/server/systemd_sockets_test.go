package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// heldSockets are listening sockets that the test holds, as systemd does.
type heldSockets []*os.File

// add opens a socket on a port, or on any port for 0. The entry * of gateway.listen reserves a range, so its port must
// come from freeport, whose ports are far below the others.
func (h *heldSockets) add(t *testing.T, port int) *net.TCPAddr {
	l := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}))
	defer l.Close()
	file := must(l.File())
	t.Cleanup(func() { file.Close() })
	*h = append(*h, file)
	return l.Addr().(*net.TCPAddr)
}

func (h *heldSockets) startNode(t *testing.T, settings string) *testNode {
	cmd := nodeAfter(fmt.Sprint("export LISTEN_PID=$$ LISTEN_FDS=", len(*h)))
	cmd.ExtraFiles = *h
	return startCommand(t, cmd, "quorum.listen= "+settings)
}

// TestRestartWithHeldSockets connects clients while no kcoord runs. The raw clients notice what franz-go would
// hide by a retry.
func TestRestartWithHeldSockets(t *testing.T) {
	for layout, node := range map[string]string{"sidecar": "", "gateway": "0", "gateway for any broker": "*"} {
		t.Run(layout, func(t *testing.T) {
			var held heldSockets
			listen := held.add(t, 0)
			ports, upstream := []*net.TCPAddr{listen}, ""
			if node == "" {
				upstream = startBrokerBehind(t, listen)
			} else {
				ports = append(ports, held.add(t, freeport.Number()))
				upstream = fmt.Sprintf("%s gateway.listen=%s=%s", startBroker(t, "one").ListenAddrs()[0], node, ports[1])
			}
			settings := fmt.Sprintf("data=%s listen=%s admin=%s http=%s upstream=%s", t.TempDir(), listen, held.add(t, 0), held.add(t, 0), upstream)
			n := held.startNode(t, settings)
			eventually(t, func() error { return commit(t, n, 8, "g", 1) })
			n.stdin.Close()
			<-n.Exited

			dialed := make(chan error, 100)
			client := must(kgo.NewClient(kgo.SeedBrokers(listen.String()),
				kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
					nc, err := new(net.Dialer).DialContext(ctx, network, address)
					dialed <- err
					return nc, err
				})))
			defer client.Close()
			produced := make(chan error, 1)
			client.Produce(t.Context(), &kgo.Record{Topic: "orders"}, func(_ *kgo.Record, err error) { produced <- err })
			if err := <-dialed; err != nil {
				t.Fatal(err)
			}
			var waiting []*rawclient.Conn
			for _, port := range ports {
				c := must(rawclient.Dial(port.String()))
				defer c.Close()
				waiting = append(waiting, c)
			}

			n = held.startNode(t, settings)
			var offsets kadm.Offsets
			offsets.AddOffset("orders", 0, 2, -1)
			err := errors.Join(<-produced, kadm.NewClient(client).CommitAllOffsets(t.Context(), "g", offsets), n.serves("/livez", "ok"))
			for _, c := range waiting {
				_, failure := rawclient.Do(c, kmsg.NewPtrApiVersionsRequest(), kmsg.NewPtrApiVersionsResponse())
				err = errors.Join(err, failure)
			}
			for len(dialed) > 0 {
				err = errors.Join(err, <-dialed)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// advertising is a listener that claims another address.
type advertising struct {
	net.Listener
	addr net.Addr
}

func (l advertising) Addr() net.Addr { return l.addr }

// startBrokerBehind starts a broker that advertises its sidecar, and returns its own address.
func startBrokerBehind(t *testing.T, sidecar net.Addr) string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	listen := func(string, string) (net.Listener, error) { return advertising{l, sidecar}, nil }
	t.Cleanup(must(kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.ListenFn(listen))).Close)
	return l.Addr().String()
}

// resets returns an error unless a port resets a connection that has sent nothing.
func resets(address net.Addr) error {
	c, err := rawclient.Dial(address.String())
	if err == nil {
		defer c.Close()
		_ = c.Conn.(*net.TCPConn).CloseWrite() // a port that serves the connection then closes it in order
		_, err = c.In.ReadByte()
	}
	return expect("the connection was reset", errors.Is(err, syscall.ECONNRESET), true)
}

func TestHeldPortOfDeadBrokerRefuses(t *testing.T) {
	var held heldSockets
	a, b := freeport.Number(), freeport.Number()
	port, unknown, brokerPort := held.add(t, 0), held.add(t, max(a, b)), min(a, b)
	start := func() *kfake.Cluster {
		return must(kfake.NewCluster(kfake.Ports(brokerPort), kfake.ClusterID("one")))
	}
	broker := start()
	held.startNode(t, fmt.Sprintf("data=%s upstream=%s gateway.listen=0=%s,*=127.0.0.1:%d", t.TempDir(), broker.ListenAddrs()[0], port, unknown.Port-1))
	forwards := func() error {
		c, err := rawclient.Dial(port.String())
		if err == nil {
			defer c.Close()
			_, err = rawclient.Do(c, kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewPtrDescribeConfigsResponse())
		}
		return err
	}
	eventually(t, forwards)
	eventually(t, func() error { return resets(unknown) })
	broker.Close()
	eventually(t, func() error { return errors.Join(expect("forwards", forwards() == nil, false), resets(port)) })
	defer start().Close()
	eventually(t, forwards)
}

func TestCheckSockets(t *testing.T) {
	var sources config.Sources
	for key, value := range map[string]string{
		"upstream": "127.0.0.1:9092", "listen": "0.0.0.0:9192", "admin": "127.0.0.1:9094", "http": "[::1]:9095",
		"gateway.listen": "7=127.0.0.1:9107,*=127.0.0.1:9200", "quorum.listen": "127.0.0.1:9396",
	} {
		sources.Flags = append(sources.Flags, config.Setting{Key: key, Value: value, Source: "as --set"})
	}
	c := must(config.Load(sources))
	for addresses, want := range map[string]string{
		"[::]:9192 127.0.0.1:9094 [::1]:9095 127.0.0.1:9107 127.0.0.1:9201": "<nil>",

		"[::]:9094":              "on [::]:9094, but kcoord has no listener",
		"127.0.0.1:9199":         "no listener",
		"0.0.0.0:9201":           "no listener",
		"0.0.0.0:9192 [::]:9192": "on [::]:9192, but kcoord has no listener",
		"127.0.0.1:9396":         "the quorum port",
	} {
		var sockets []*net.TCPAddr
		for address := range strings.FieldsSeq(addresses) {
			sockets = append(sockets, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address)))
		}
		if got := fmt.Sprint(checkSockets(c, sockets)); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", addresses, got, want)
		}
	}
}

// TestSocketUnitFitsTheSettings checks that the unit works with the settings of the packages.
func TestSocketUnitFitsTheSettings(t *testing.T) {
	address := unit(t, "../../../packaging/kcoord.socket")["Socket.ListenStream"]
	if settings := must(os.ReadFile("../../../packaging/linux/kcoord.yaml")); !strings.Contains(string(settings), "\nlisten: "+address+"\n") {
		t.Errorf("the settings do not listen on %q", address)
	}
}
