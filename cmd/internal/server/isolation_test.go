package server

import (
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/storage/quorum"
)

func TestVoterThatReplicatesNeedsAMajorityOfOtherSidecars(t *testing.T) {
	s := quorum.Status{Role: quorum.Follower, HasLeader: true, Voters: make([]quorum.Member, 5)}
	if got := neededConfirmations(s); got != 3 {
		t.Errorf("got %d, want 3", got)
	}
}

// cutOff lets an observer join, and stops it. The returned settings restart it with TLS on its quorum port, which the leader lacks.
func cutOff(t *testing.T, leader *testNode, id int32, settings string) string {
	dir := t.TempDir()
	if err := datafolder.Format(dir, datafolder.Membership{ClusterID: "AAAAAAAAAAAAAAAAAAAAAQ", NodeID: id, DirectoryID: [16]byte{1, byte(id)}}); err != nil {
		t.Fatal(err)
	}
	settings += " data=" + dir + " quorum.bootstrap.servers=" + leader.quorumAddress()
	n := startNode(t, settings)
	eventually(t, func() error { return errors.Join(n.checkReady(), n.serves("/livez", "ok\n")) })
	n.Kill()
	ca := ssltest.NewCA(t, "ca")
	return settings + " quorum.ssl.keystore.location=" + ca.Issue(t, "node").Keystore + " quorum.ssl.truststore.location=" + ca.Truststore
}

func TestIsolatedSidecar(t *testing.T) {
	t.Parallel()
	broker := must(kfake.NewCluster(kfake.NumBrokers(1)))
	t.Cleanup(broker.Close)
	upstream := "upstream=" + broker.ListenAddrs()[0]
	leader := startQuorum(t, upstream)[0]
	socket := filepath.Join(t.TempDir(), "s")
	systemd := must(net.ListenPacket("unixgram", socket))
	defer systemd.Close()
	probed := startNode(t, cutOff(t, leader, 1, upstream))
	startCommand(t, nodeAfter("export NOTIFY_SOCKET="+socket), cutOff(t, leader, 2, upstream))

	const reason = "cut off from its quorum"
	if err := errors.Join(probed.serves("/livez", reason), probed.serves("/readyz", reason), leader.serves("/livez", "ok\n")); err != nil {
		t.Fatal(err)
	}
	message := make([]byte, 100)
	systemd.SetDeadline(time.Now().Add(time.Minute))
	expectMessage := func(want string) {
		t.Helper()
		if n, _, err := systemd.ReadFrom(message); !strings.Contains(string(message[:n]), want) {
			t.Errorf("systemd got %q (%v), want %q", message[:n], err, want)
		}
	}
	expectMessage("STATUS=Cut off")
	expectMessage("READY=1\nSTATUS=Cut off")
	leader.Kill()
	expectMessage("STATUS=Serving")
	eventually(t, func() error { return probed.serves("/livez", "ok\n") })
}

// portOfBroker returns the port that a node's Metadata has for a broker.
func portOfBroker(t *testing.T, n *testNode, id int32) int32 {
	t.Helper()
	for _, b := range ask[*kmsg.MetadataResponse](t, n, 9, kmsg.NewPtrMetadataRequest()).Brokers {
		if b.NodeID == id {
			return b.Port
		}
	}
	t.Fatalf("Metadata lacks broker %d", id)
	return 0
}

func TestCutOffGatewaySendsClientsAway(t *testing.T) {
	t.Parallel()
	newBroker := func() (_ *kfake.Cluster, settings string) {
		broker := must(kfake.NewCluster(kfake.NumBrokers(1)))
		t.Cleanup(broker.Close)
		return broker, "upstream=" + broker.ListenAddrs()[0] + " gateway.listen=0=127.0.0.1:0"
	}
	leadersBroker, settings := newBroker()
	leader := startQuorum(t, settings)[0]
	leadersPort := portOfBroker(t, leader, 0)
	_, settings = newBroker() // with the same ids
	n := startNode(t, cutOff(t, leader, 1, settings))
	eventually(t, func() error { return expect("the broker's port", portOfBroker(t, n, 0), leadersPort) })

	leadersBroker.Close()
	eventually(t, func() error { return expect("a route to a closed port", portOfBroker(t, n, 0) == leadersPort, false) })
}

// With the harness's quorum.fetch.timeout.ms, a leader resigns later than maxVoterSilence. By default, only a busy one does.
func TestLeaderWithoutMajorityResignsBeforeItTakesOverBrokers(t *testing.T) {
	t.Parallel()
	brokers := must(kfake.NewCluster(kfake.NumBrokers(2)))
	t.Cleanup(brokers.Close)
	settings := "upstream=" + brokers.ListenAddrs()[0] + " gateway.listen=0=127.0.0.1:0,1=127.0.0.1:0"
	leader := startQuorum(t, settings)[0]
	leadersPort := portOfBroker(t, leader, 1)
	follower := addNode(t, []*testNode{leader}, settings)
	eventually(t, func() error {
		return expect("a route to the follower", portOfBroker(t, leader, 1) != leadersPort, true)
	})

	follower.Kill()
	eventually(t, func() error { return expect("a route to the leader", portOfBroker(t, leader, 1), leadersPort) })
	if !strings.Contains(leader.logged(), "a majority of the voters has not answered") {
		t.Error("the leader took over the broker before it had resigned and probed the other gateway")
	}
}
