package rig

import (
	"context"
	"net"
	"slices"
	"strconv"

	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// NewZooKeeperBroker starts ZooKeeper, and returns a broker of a version before Kafka 4 that is not started. The settings
// may be nil.
func NewZooKeeperBroker(t T, version string, settings Settings) *Broker {
	t.Helper()
	brokers := newBrokers(t, 1, settings)
	brokers.UseZooKeeper(version)
	return brokers[0]
}

// UseZooKeeper starts ZooKeeper, and gives the brokers a version before Kafka 4. Call it before their first start. The
// broker that starts first becomes the controller.
func (brokers Brokers) UseZooKeeper(version string) {
	t := brokers[0].t
	t.Helper()
	address, jars := freeport.Address(), Jars(t, version)
	host, port, err := net.SplitHostPort(address)
	Check(t, err)
	file := WriteProperties(t, Settings{"dataDir": t.TempDir(), "clientPortAddress": host, "clientPort": port, "admin.enableServer": "false"})
	Background(t, "ZooKeeper", Java(context.Background(), jars, "org.apache.zookeeper.server.ZooKeeperServerMain", file))

	for _, b := range brokers {
		b.ClassPath = jars
		b.listeners = slices.DeleteFunc(b.listeners, func(l *Listener) bool { return l.Name == "CONTROLLER" })
		for _, name := range []string{"node.id", "process.roles", "controller.quorum.bootstrap.servers", "controller.listener.names"} {
			delete(b.Settings, name)
		}
		b.Settings["broker.id"], b.Settings["zookeeper.connect"], b.Settings["zookeeper.connection.timeout.ms"] = strconv.Itoa(b.ID), address, "120000"
	}
}
