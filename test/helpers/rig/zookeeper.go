package rig

import (
	"context"
	"net"
	"slices"

	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// NewZooKeeperBroker starts ZooKeeper, and returns a broker of a version before Kafka 4 that is not started. The settings
// may be nil.
func NewZooKeeperBroker(t T, version string, settings Settings) *Broker {
	t.Helper()
	address, b := freeport.Address(), newBrokers(t, 1, settings)[0]
	host, port, err := net.SplitHostPort(address)
	Check(t, err)
	b.ClassPath = Jars(t, version)
	file := WriteProperties(t, Settings{"dataDir": t.TempDir(), "clientPortAddress": host, "clientPort": port, "admin.enableServer": "false"})
	Background(t, "ZooKeeper", Java(context.Background(), b.ClassPath, "org.apache.zookeeper.server.ZooKeeperServerMain", file))

	b.listeners = slices.DeleteFunc(b.listeners, func(l *Listener) bool { return l.Name == "CONTROLLER" })
	for _, name := range []string{"node.id", "process.roles", "controller.quorum.bootstrap.servers", "controller.listener.names"} {
		delete(b.Settings, name)
	}
	b.Settings["broker.id"], b.Settings["zookeeper.connect"], b.Settings["zookeeper.connection.timeout.ms"] = "1", address, "120000"
	return b
}
