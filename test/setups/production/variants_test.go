//go:build linux && kafka && full

package production

import (
	"slices"
	"strings"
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

// TestTwoListeners also forgets each of the two edits once, and lets only the broker ask for certificates. No application runs yet,
// because these mistakes cut off a broker.
func TestTwoListeners(t *testing.T) {
	c := cluster{
		differences: append([]string{
			"CLIENT://:9093", "APPS://:7443,OFFICE://0.0.0.0:7092",
			"CLIENT://127.0.0.1:19093", "APPS://127.0.0.1:19443,OFFICE://127.0.0.1:19092",
			"CLIENT://kafkaNUMBER.example.com:9093", "APPS://kafkaNUMBER.example.com:7443,OFFICE://kafkaNUMBER.example.com:7092",
			"CONTROLLER:PLAINTEXT", "CONTROLLER:PLAINTEXT,OFFICE:SASL_PLAINTEXT",
			"clients connect to kafka1.example.com:9093", "clients connect to kafka1.example.com:7443…",
		}, elsewhere...),
		settings: "listener.name.office.sasl.enabled.mechanisms=SCRAM-SHA-512\n" +
			"listener.name.office.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;\n",
		listeners: []listener{{"7443", "SASL_SSL"}, {"7092", "SASL_PLAINTEXT"}},
	}
	prepare(t)
	rig.Isolate(t, func(network *rig.Network) {
		o, sections := newOperator(t, network, c), readPage(t)
		o.follow(sections[:moveSection])
		o.forget("listener.security.protocol.map")
		o.forget("listeners")
		o.restartWith("sh -c 'cat /etc/kcoord/move.properties; echo listener.name.client.ssl.client.auth=required'")
		o.expectMistake("ssl.client.auth")
		o.restartWith("sh -c 'cat /etc/kcoord/back.properties; echo listener.name.client.ssl.client.auth=none'")
		o.run(o.site.machines[2], command{script: "kcoord wait", output: "…The broker still has the port…"})
		o.workload = startWorkload(t, o.site)
		o.rollOut(sections[moveSection:rollOutEnd])
		o.workload.finish()
	})
}

// TestFromOwnPort lets sidecars on port 9193 coordinate, and then takes the steps in docs/coordinator/sidecar.md.
func TestFromOwnPort(t *testing.T) {
	const (
		ownPort = `sudo sed -i '/^sidecar/d; s/:9093/:9193/; s/127.0.0.1:19093/'$(hostname).example.com':9093/; s/SASL_PLAINTEXT/SASL_SSL/' /etc/kcoord/kcoord.yaml
			sudo sed -i '/^advertised/s/:9093/:9193/' /etc/kafka/server.properties`
		brokersPort = `sudo sed -i 's/:9193/:9093/; s/^upstream: .*/upstream: 127.0.0.1:19093/; /^upstream.security/s/SSL/PLAINTEXT/' /etc/kcoord/kcoord.yaml
			printf 'sidecar.takes.port: true\nsidecar.broker.user: kafka\n' | sudo tee -a /etc/kcoord/kcoord.yaml
			sudo sed -i 's|CLIENT://:9093|CLIENT://127.0.0.1:19093|; s/:9193/:9093/; s/CLIENT:SASL_SSL/CLIENT:SASL_PLAINTEXT/' /etc/kafka/server.properties`
	)
	restartAfter := func(edits string) []section {
		return []section{{"edit and restart", []block{{{"each", edits, "…"}, {"each", "sudo systemctl restart kcoord kafka; kcoord wait", "…Ready…"}}}}}
	}
	prepare(t)
	rig.Isolate(t, func(network *rig.Network) {
		o, sections := newOperator(t, network, example), readPage(t)
		o.workload = startWorkload(t, o.site)
		o.follow(slices.Concat(sections[:moveSection], restartAfter(ownPort), sections[moveSection+1:rollOutEnd]))
		o.rollOut(restartAfter(brokersPort))
		o.workload.finish()
	})
}

// forget moves the broker of kafka3 without one line.
func (o *operator) forget(key string) {
	o.restartWith("sh -c 'cat /etc/kcoord/back.properties; grep -v ^" + key + "= /etc/kcoord/move.properties'")
	o.expectMistake(key)
}

// expectMistake runs kcoord wait on kafka3. It must fail, and name a key of the broker's file.
func (o *operator) expectMistake(key string) {
	out := rig.Output(o.t, o.site.machines[2].command(o.t.Context(), "! kcoord wait"))
	o.t.Logf("with a mistake in %s:\n%s", key, out)
	_, last, _ := strings.Cut(out, "kcoord: ")
	if !strings.Contains(last, " "+key) || strings.Contains(last, "gave up") {
		o.t.Errorf("kcoord wait does not name the line %s", key)
	}
}

// restartWith appends the output of a command to the file of kafka3's broker, and restarts that broker.
func (o *operator) restartWith(lines string) {
	o.run(o.site.machines[2], command{script: "sudo " + lines + " | sudo tee -a /etc/kafka/server.properties; sudo systemctl restart kafka", output: "…"})
}
