package check

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// takingPort returns the settings of a sidecar that takes the port of broker 3.
func (f *fakeCluster) takingPort(t *testing.T, hasMoved bool, more ...string) []string {
	f.lacksOwnBetween = true
	upstream := f.start(t)[0]
	if !hasMoved {
		upstream = "upstream=" + freeport.Address()
	}
	return append([]string{upstream, "listeners=PLAINTEXT://" + f.advertised["PLAINTEXT"][3], "sidecar.takes.port=true", fmt.Sprint("sidecar.broker.user=", os.Geteuid())}, more...)
}

// rollingOut has three brokers. The first ones of 3, 2 and 1 have moved.
func rollingOut(moved int) *fakeCluster {
	f := finishedCluster()
	delete(f.brokers, 4)
	f.place([]int32{1, 2, 3})
	f.set(cordonKey, "", 3)
	for id, b := range f.brokers {
		b.client, b.between = itself, itself
		if int(id) > 3-moved {
			b.client = inQuorum
		}
	}
	return f
}

func TestSharedPort(t *testing.T) {
	t.Parallel()
	leaving := []string{"broker.groups=.*", "broker.transactional.ids=.*"}
	for _, c := range []struct {
		moved    int
		settings []string
		level    Level
		want     string
	}{
		{0, leaving, OK, "once the broker listens on 127.0.0.1:"},
		{0, leaving, Warn, "still have their ports: 1, 2, 3."},
		{0, nil, Fail, "still have their ports: 1, 2, 3."},
		{2, leaving, Warn, "still have their ports: 1."},
		{3, nil, OK, "All other brokers have sidecars of one quorum."},
		{3, []string{fmt.Sprint("sidecar.broker.user=", os.Geteuid()+1)}, Fail, "correct sidecar.broker.user"},
	} {
		found := run(t, rollingOut(c.moved).takingPort(t, c.moved > 0, c.settings...)...)
		expect(t, found, c.level, c.want)
		if c.level != Fail && slices.ContainsFunc(found, func(f Finding) bool { return isFailure(f) || strings.Contains(f.Text, "two layouts") }) {
			t.Errorf("%+v: %v", c, found)
		}
	}
}

func TestSecondListenerForClients(t *testing.T) {
	t.Parallel()
	for _, takesPort := range []bool{true, false} {
		f := rollingOut(3)
		f.set("advertised.listeners", "+OTHER://192.0.2.1:9094", 3)
		settings := f.takingPort(t, true, fmt.Sprint("sidecar.takes.port=", takesPort))
		expect(t, run(t, settings...), Warn, "do not lead through its sidecar: OTHER.")
	}
}

func TestAddressOfAnotherMachine(t *testing.T) {
	if err := couldListen("192.0.2.1:9093"); err == nil {
		t.Error("kcoord could listen there")
	}
}

func TestToolsUseTheSharedPort(t *testing.T) {
	planned := load(t, "upstream=127.0.0.1:19093", "listen=0.0.0.0:9093", "advertise=kafka1:9093", "sidecar.takes.port=true", "sidecar.broker.user=0")
	c := &checker{config: planned, found: make([]Finding, 1)}
	c.addGrant("Describe", onCluster)
	if got := c.found[0].Command; !strings.Contains(got, "--bootstrap-server kafka1:9093 ") {
		t.Error(got)
	}
}

func TestBrokersTLS(t *testing.T) {
	const own, dynamic = "listener.name.client.", "dynamic "
	for _, c := range []struct {
		protocol   config.Protocol
		clientAuth string
		broker     string
		want       string
	}{
		{config.SSL, "none", "ssl.client.auth=required", "admits clients without a certificate"},
		{config.SSL, "requested", own + "ssl.client.auth=REQUIRED", "admits clients without a certificate"},
		{config.SASLSSL, "none", own + "ssl.client.auth=required", "admits clients without a certificate"},
		{config.SASLSSL, "none", "ssl.client.auth=required", ""},
		{config.SSL, "required", "ssl.client.auth=required", ""},
		{config.Plaintext, "none", "ssl.client.auth=required", ""},
		{config.SSL, "none", dynamic + own + "ssl.keystore.location=/new.p12", own + "ssl.keystore.location."},
		{config.SSL, "none", dynamic + own + "ssl.keystore.location=/broker.p12", ""},
		{config.SSL, "required", dynamic + own + "ssl.truststore.location=/ca.p12", own + "ssl.truststore.location."},
		{config.SSL, "none", dynamic + own + "ssl.truststore.location=/ca.p12", ""},
		{config.Plaintext, "none", dynamic + "listeners=CLIENT://:9093", "cut off its clients: listeners."},
	} {
		setting, isDynamic := strings.CutPrefix(c.broker, dynamic)
		key, value, _ := strings.Cut(setting, "=")
		entry := kadm.Config{Key: key, Value: &value, Source: kmsg.ConfigSourceStaticBrokerConfig}
		if isDynamic {
			entry.Source = kmsg.ConfigSourceDynamicBrokerConfig
		}
		checker := &checker{hasUnmovedListener: true}
		checker.config.Listeners = []config.Listener{{Name: "CLIENT", Protocol: c.protocol, SSL: ssl.Settings{ClientAuth: c.clientAuth, KeystoreLocation: "/broker.p12"}}}
		checker.brokersTLS(kadm.ResourceConfig{Configs: []kadm.Config{{Key: "advertised.listeners", Value: new("CLIENT://kafka1:9093")}, entry}})
		if c.want != "" {
			expect(t, checker.found, Fail, c.want)
		} else if checker.found != nil {
			t.Errorf("%+v: %v", c, checker.found)
		}
	}
}

func TestNewMachinePassesBeforeItsMove(t *testing.T) {
	t.Parallel()
	for _, hasRun := range []bool{false, true} {
		f, data, level := rollingOut(3), t.TempDir(), Warn
		f.brokers[3].client = itself
		if hasRun {
			level = Fail
			if err := os.MkdirAll(filepath.Join(data, datafolder.LogFolder, "x"), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		expect(t, run(t, f.takingPort(t, false, "data="+data)...), level, "still have their ports: 3.")
	}
}
