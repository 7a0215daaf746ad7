//go:build kafka

package securitytest

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	gatewayIdentities = []identity{withPlain, withSCRAM, withOAuth, withCertificate, withSCRAM.on("SECURE")}
	sidecarIdentities = []identity{withPlain.on("SIDECAR"), withCertificate.on("SIDECARTLS")}
)

func allLibraries(t *testing.T) []library { return []library{java(t), librdkafka(t), franz, newSarama} }

// The first three tests run alone, because they keep all processors busy.
func TestGateway(t *testing.T)       { sharedCluster().testGateway(t) }
func TestShortSessions(t *testing.T) { sharedCluster().testShortSessions(t) }

func TestConsumerProtocol(t *testing.T) {
	k := sharedCluster()
	k.testConsumerProtocol(t, k.startGateway(t), withSCRAM.on("SECURE"))
}

// testConsumerProtocol runs the libraries that know the consumer protocol. It also checks regular expressions.
func (k *cluster) testConsumerProtocol(t *testing.T, n *node, identities ...identity) {
	w := workload{cluster: k, libraries: allLibraries(t), identities: identities, protocol: rig.Consumer}
	rig.Check(t, w.run(t, n))
}

func TestSidecar(t *testing.T) {
	t.Parallel()
	sharedCluster().testSidecar(t)
}

// testGateway runs all libraries with all mechanisms.
func (k *cluster) testGateway(t *testing.T) {
	w := workload{cluster: k, libraries: allLibraries(t), identities: gatewayIdentities}
	rig.Check(t, w.run(t, k.startGateway(t)))
}

// testShortSessions lets all libraries and kcoord's account outlive their sessions.
//
// A client renews its session only just before the end. If the machine stalls then, the session expires, and some
// libraries give up. So the test repeats a failed workload if kcoord has closed a connection for this reason.
func (k *cluster) testShortSessions(t *testing.T) {
	const maxAttempts = 2
	alice, libraries := withPlain.on("REAUTH"), allLibraries(t)
	for attempt := 1; ; attempt++ {
		n := k.startGateway(t, account(k.at, alice.as("kcoord")))
		w := workload{cluster: k, libraries: libraries, identities: []identity{alice}, pause: rig.ShortSession + time.Second}
		err := w.run(t, n)
		if err == nil {
			return
		}
		if !n.hasEndedSessions(t) || attempt == maxAttempts {
			t.Fatal(err)
		}
		t.Logf("RETRY: attempt %d of %s failed after a session had expired: %v", attempt, t.Name(), err)
		n.Kill()
	}
}

func (k *cluster) testSidecar(t *testing.T) {
	w := workload{cluster: k, libraries: []library{librdkafka(t), franz, newSarama}, identities: sidecarIdentities}
	rig.Check(t, w.run(t, start(t, sidecarSettings(k.Brokers[0]))))
}

func TestRawTokens(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	w := workload{cluster: k, libraries: []library{oldSarama}, identities: []identity{withPlain, withSCRAM.on("SECURE")}}
	rig.Check(t, w.run(t, k.startGateway(t)))
}
