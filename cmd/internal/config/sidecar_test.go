package config

import (
	"strings"
	"testing"
)

const takesPort = "sidecar.takes.port=true sidecar.broker.user=kafka listeners=PLAINTEXT://:9093 advertised.listeners=PLAINTEXT://kafka1:9093 upstream=127.0.0.1:9193 "

func TestSidecarTakesPort(t *testing.T) {
	for _, change := range []string{"", "upstream=[::1]:9193", "listeners=PLAINTEXT://kafka1:9093 advertised.listeners="} {
		if c := load(t, Sources{Flags: flags(takesPort + change)}); !c.TakesPort || c.BrokerUser != "kafka" {
			t.Errorf("%s: got %t and %q", change, c.TakesPort, c.BrokerUser)
		}
	}
}

func TestRefusedSidecarSettings(t *testing.T) {
	for change, want := range map[string]string{
		"sidecar.broker.user=":     "needs sidecar.broker.user",
		"gateway.listen=*=:9200":   "only for a sidecar",
		"upstream=":                "only for a sidecar",
		"upstream=kafka1:9193":     "needs a loopback address",
		"upstream=192.0.2.1:9193":  "needs a loopback address",
		"upstream=127.0.0.1:9093":  "has port 9093",
		"advertised.listeners=":    "needs the addresses",
		"listeners=PLAINTEXT://:0": "needs the addresses",
	} {
		if _, err := Load(Sources{Flags: flags(takesPort + change)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", change, err)
		}
	}
	file := write(t, t.TempDir(), "server.properties", "log.dirs=/data\nsidecar.broker.user=nobody\n")
	if _, err := Load(Sources{Properties: file, Flags: flags("upstream=127.0.0.1:9193")}); err == nil || !strings.Contains(err.Error(), "move it to a YAML file") {
		t.Errorf("in the broker's file: got %v", err)
	}
}
