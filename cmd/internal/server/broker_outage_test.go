package server

import "testing"

func TestReadinessInBrokerOutage(t *testing.T) {
	t.Parallel()
	const tolerant = "/readyz?tolerate=broker-outage"
	expectFailure := func(n *testNode, path, reason string) {
		t.Helper()
		eventually(t, func() error {
			if err := n.serves(path, reason); err != nil {
				return err
			}
			return expect(path+" succeeds", n.serves(path, "ok, but") == nil, false)
		})
	}
	broker := startBroker(t, "outage")
	settings := gatewayOf(broker)
	all := startQuorum(t, settings, settings)
	broker.Close()
	for _, n := range all {
		eventually(t, func() error { return n.serves(tolerant, "ok, but the broker does not respond") })
		expectFailure(n, "/readyz", "the broker does not respond")
	}

	late := addNode(t, nil, settings)
	findLeader(t, []*testNode{late})
	expectFailure(late, tolerant, "the broker has not responded yet")

	all[0].Kill() // the other node loses its leader
	expectFailure(all[1], tolerant, "the broker does not respond")
}
