package server

import "testing"

const tolerant = "/readyz?tolerate=broker-outage"

func expectFailure(t *testing.T, n *testNode, path, reason string) {
	t.Helper()
	eventually(t, func() error {
		if err := n.serves(path, reason); err != nil {
			return err
		}
		return expect(path+" succeeds", n.serves(path, "ok, but") == nil, false)
	})
}

func TestReadinessInBrokerOutage(t *testing.T) {
	t.Parallel()
	broker := startBroker(t, "outage")
	settings := gatewayOf(broker)
	all := startQuorum(t, settings, settings)
	broker.Close()
	for _, n := range all {
		eventually(t, func() error { return n.serves(tolerant, "ok, but the broker does not respond") })
		expectFailure(t, n, "/readyz", "the broker does not respond")
	}

	late := addNode(t, nil, settings)
	findLeader(t, []*testNode{late})
	expectFailure(t, late, tolerant, "the broker has not responded yet")

	all[0].Kill() // the other node loses its leader
	expectFailure(t, all[1], tolerant, "the broker does not respond")
}

// TestReadinessOfCutOffNode gives the first node a broker of its own, which stands for its route to the cluster.
func TestReadinessOfCutOffNode(t *testing.T) {
	t.Parallel()
	own, shared := startBroker(t, "cut"), gatewayOf(startBroker(t, "cut"))
	all := startQuorum(t, gatewayOf(own), shared, shared)
	own.Close()
	expectFailure(t, all[0], tolerant, "the broker does not respond, although another node of the quorum reaches a broker")
}
