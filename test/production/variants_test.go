//go:build linux && kafka && full

package production

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// elsewhere gives a cluster other ports, listener names and paths than the example has, and another unit.
var elsewhere = []string{
	"19093", "19443", "9093", "7443", "CLIENT", "APPS", "listener.name.client", "listener.name.apps", "INTERNAL", "REPLICATION",
	"/etc/kafka", "/opt/streaming/config", "kafka.service", "broker.service", "restart kafka", "restart broker",
	"sudo kcoord init", "sudo kcoord init --properties /opt/streaming/config/server.properties --unit broker",
}

func TestMutualTLS(t *testing.T) {
	c := cluster{
		differences: append([]string{
			"CLIENT:SASL_SSL", "APPS:SSL",
			"listener.security.protocol.map=CLIENT:SASL_PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT", "listener.name.apps.ssl.truststore.location=…",
			"--account-password-file account.password", "--account-certificate kcoord.pem",
		}, elsewhere...),
		settings: "ssl.client.auth=required\nssl.truststore.type=PEM\nssl.truststore.location=/etc/kafka/ca.crt\n" +
			"ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/\n",
		listeners: []listener{{"7443", "SSL"}},
	}
	prepare(t)
	rig.Isolate(t, func(network *rig.Network) {
		o := newOperator(t, network, c)
		o.workload = startWorkload(t, o.site)
		o.rollOut(readPage(t)[:rollOutEnd])
		o.workload.finish()
	})
}
