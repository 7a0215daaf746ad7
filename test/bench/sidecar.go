//go:build linux

package main

import (
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// sidecar shows what records with SASL_SSL cost a broker's machine. The CPU time of a sidecar includes that of its broker.
func (b *bench) sidecar() {
	secured := rig.NewSecured(b.t, 1, promptDeletion)
	kafka := secured.Brokers[0]
	kafka.JVM = rig.ProductionJVM
	kafka.Start()
	secured.GrantDefaults(b.t)

	listeners := kafka.Listeners()
	servers := []*server{{name: "broker alone", address: rig.Address(listeners["SECURE"].Address), processes: []process{kafka}}}
	if b.against != "" {
		servers = append(servers, b.startSecuredSidecar("with other kcoord", b.against, kafka, freeport.Address()))
	}
	servers = append(servers, b.startSecuredSidecar("with kcoord", "", kafka, listeners["SIDECAR"].Advertised))
	encrypt := b.encrypt()
	for _, s := range servers {
		s.isKafka = true // each way warms up other code of the broker
		s.logIn = func(plain *rawclient.Conn) (*rawclient.Conn, error) {
			c := fleetConn{conn: encrypt(plain), stopWait: func() bool { return true }}
			err := c.greet()
			return c.conn, err
		}
	}
	loads := append(b.recordLoads(kafka, "1 MB", 1000), b.recordLoads(kafka, "16 kB", 16)...)
	for i := range loads {
		loads[i].name += " with SASL_SSL"
		loads[i].awaitsCompilers = true
	}
	b.report(servers, loads...)
}

// startSecuredSidecar starts a sidecar that reaches its broker without TLS, as after kcoord init. An empty executable is the
// current build.
func (b *bench) startSecuredSidecar(name, executable string, kafka *rig.Broker, address string) *server {
	n := rig.NewNode(b.t, rig.Merge(kafka.Login("PLAIN", "kcoord"), rig.Settings{
		"upstream": kafka.Listeners()["SIDECAR"].Address, "listeners": "SASL_SSL://" + address, "ssl.keystore.location": rig.SecuredFile("server.pem"),
	}, b.kcoordSettings()))
	delete(n.Settings, "listen")
	n.Executable = executable
	n.Start()
	n.AwaitReady()
	return &server{name: name, address: rig.Address(address), processes: []process{n, kafka}}
}
