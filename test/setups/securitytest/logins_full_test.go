//go:build kafka && full

package securitytest

import (
	"net"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// byName replaces the IP address in HOST:PORT with localhost.
func byName(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return net.JoinHostPort("localhost", port)
}

// newLoginBroker returns a broker that is not started. Its listener LOGIN has one mechanism, and advertises localhost.
func newLoginBroker(t *testing.T, mechanism, jaas string) *rig.Broker {
	b := rig.NewBrokers(t, 1, rig.Settings{
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
	})[0]
	b.Client = listenFor(b, "LOGIN", mechanism, jaas)
	return b
}

func listenFor(b *rig.Broker, name, mechanism, jaas string) *rig.Listener {
	b.Settings[listenerPrefix(name)+"sasl.enabled.mechanisms"] = mechanism
	b.Settings[listenerPrefix(name)+strings.ToLower(mechanism)+".sasl.jaas.config"] = jaas
	l := b.Listen(name, "SASL_PLAINTEXT")
	l.Advertised = byName(l.Address)
	return l
}

// clientFile returns a value for --command-config.
func clientFile(t *testing.T, settings rig.Settings) string {
	return rig.WriteProperties(t, rig.Merge(rig.Settings{"security.protocol": "SASL_PLAINTEXT"}, settings))
}

// checkLogin returns the output of `kcoord check --watch`, in one line.
func checkLogin(t *testing.T, b *rig.Broker, settings rig.Settings) string {
	out, _ := rig.Run(t, rig.NewWatch(b, nil).WithSettings("check", "--watch", "--command-config", clientFile(t, settings))...)
	return strings.Join(strings.Fields(out), " ")
}

// testAccount runs a watch and commands with the settings of a client.
func testAccount(t *testing.T, b *rig.Broker, settings rig.Settings) {
	file, group, topic := clientFile(t, settings), unique("group"), b.NewTopic()
	rig.AwaitOffsets(t, b.Direct.Franz(t), group, 0) // creates __consumer_offsets
	rig.Retry(t, "a commit", func() error { return b.Direct.Commit(group, topic, 7) })
	watch := rig.NewWatch(b, nil)
	watch.Flags = []string{"--command-config", file}
	watch.Start()
	defer watch.Stop()
	rig.Retry(t, "a reset", func() error {
		_, err := watch.Admin("offsets", "reset", group, "--topic", topic, "--to-earliest", "--yes")
		return err
	})
	if offset, err := b.Direct.Offset(group, topic); err != nil || offset != 0 {
		t.Errorf("offset %d after the reset: %v", offset, err)
	}
	rig.MustRun(t, "downgrade", "--to", rig.KafkaVersion, "--source", b.Client.Advertised, "--command-config", file)
}
