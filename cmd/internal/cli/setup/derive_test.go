package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

const testIssuer = "-----BEGIN CERTIFICATE-----\nISSUER\n-----END CERTIFICATE-----\n"

const securedBroker = `node.id=1
process.roles=broker,controller
controller.quorum.voters=1@kafka1.example.com:9090,2@kafka2.example.com:9090,3@kafka3.example.com:9090
controller.listener.names=CONTROLLER
log.dirs=/var/lib/kafka

listeners=CLIENT://:9093,INTERNAL://:9091,CONTROLLER://:9090
advertised.listeners=CLIENT://kafka1.example.com:9093,INTERNAL://kafka1.example.com:9091
listener.security.protocol.map=CLIENT:SASL_SSL,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=INTERNAL

ssl.keystore.type=PKCS12
ssl.keystore.location=/etc/kafka/broker.p12
ssl.keystore.password=STORE-SECRET
listener.name.client.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.client.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:ANONYMOUS

min.insync.replicas=2
log.cleaner.dedupe.buffer.size=8388608
`

type fataler interface{ Fatalf(string, ...any) }

func write(t fataler, path, text string) string {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatalf("%v", err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatalf("%v", err)
	}
	return path
}

// derivation is a run of init on the machine kafka1.example.com, without its steps.
type derivation struct {
	folder  string
	hosts   []string
	environ []string

	broker   *broker
	settings string
	lines    []line
}

func (d derivation) of(t fataler, text string, earlier []line) (_ derivation, err error) {
	file, err := config.OpenProperties(write(t, d.folder+"/server.properties", text), d.environ)
	if err != nil {
		t.Fatalf("%v", err)
	}
	if _, key := undoMove(file, earlier); key != "" {
		t.Fatalf("%s seems to have changed", key)
	}
	if d.broker, err = readBroker(file, "kafka1.example.com"); err != nil {
		return d, err
	}
	n, err := newNode(d.broker, d.hosts, []string{"kafka1.example.com", "kafka1"}, 0, false)
	n.brokerUser, n.account, n.password, n.hasAccountCertificate = "kafka", "kcoord", "ACCOUNT-SECRET", d.broker.account().clientAuth != ""
	d.settings, d.lines = settings(d.broker, n, pathsBelow("")), d.broker.lines(testIssuer)
	return d, err
}

// backText returns lines that undo a move, as release 0.8.0 has told operators to append them.
func backText(lines []line) string {
	return join(lines, "", func(l line) string { return l.Key + "=" + escape(l.Back) + "\n" })
}

// verify checks a derivation before the move, after an operator has appended its lines, and after that is undone.
func (d derivation) verify(t fataler, text string) {
	moved := text + "\n" + moveText(d.lines)
	var first config.Config
	for i, text := range []string{text, moved, moved + backText(d.lines)} {
		again, err := d.of(t, text, d.lines)
		if err != nil || again.settings != d.settings || !slices.Equal(again.lines, d.lines) {
			t.Fatalf("run %d differs (%v):\n%s%v", i+2, err, again.settings, again.lines)
		}
		c, err := config.Load(config.Sources{YAML: write(t, d.folder+"/kcoord.yaml", d.settings)})
		if err != nil || c.Warnings != nil {
			t.Fatalf("kcoord does not accept its settings: %v %q\n%s", err, c.Warnings, d.settings)
		}
		if i == 0 {
			first = c
		}
		for j, l := range d.broker.taken {
			got := c.Listeners[j].SSL
			if got != first.Listeners[j].SSL || got.ChecksClients() != (l.clientAuth != "") || got.KeystorePassword != l.tlsValue("ssl.keystore.password").text {
				t.Fatalf("in run %d, listener %s has %+v", i+2, l.name, got)
			}
		}
		if missing, err := missingListeners(c, d.broker); err != nil || missing != nil {
			t.Fatalf("the settings lack %v: %v", missing, err)
		}
	}
	if lines := moveText(d.lines) + backText(d.lines); strings.Contains(lines, "SECRET") {
		t.Fatalf("the lines have a password:\n%s", lines)
	}
}

// TestDerive has the command "derive [nodes=(HOST, …)] [env=NAME:VALUE] [show=(PREFIX, …)]", whose input is a server.properties.
// It prints the move's lines and the settings that show selects. The command "file name=NAME" writes a file in DIR.
func TestDerive(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		folder := t.TempDir()
		datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string {
			text := strings.ReplaceAll(td.Input, "DIR", folder)
			if td.Cmd == "file" {
				write(t, filepath.Join(folder, td.CmdArgs[0].Vals[0]), text)
				return ""
			}
			if td.HasArg("production") {
				text = securedBroker
			}
			d := derivation{folder: folder, hosts: []string{"kafka1.example.com", "kafka2.example.com", "kafka3.example.com"}}
			show := []string{"listener", "advertised", "ssl", "upstream", "max"}
			for _, arg := range td.CmdArgs {
				switch arg.Key {
				case "nodes":
					d.hosts = arg.Vals
				case "show":
					show = arg.Vals
				case "env":
					d.environ = []string{strings.Replace(arg.Vals[0], ":", "=", 1)}
				}
			}
			d, err := d.of(t, text, nil)
			if err != nil {
				if !usererror.Is(err) || strings.Contains(err.Error(), "SECRET") {
					t.Errorf("the operator cannot fix this, or it has a password: %v", err)
				}
				return strings.NewReplacer(folder, "DIR", manual, "").Replace(err.Error())
			}
			d.verify(t, text)
			var out strings.Builder
			for line := range strings.Lines(d.settings) {
				if line != "\n" && (td.HasArg("production") || slices.ContainsFunc(show, func(p string) bool { return strings.HasPrefix(line, p) })) {
					out.WriteString(line)
				}
			}
			if !td.HasArg("show") {
				fmt.Fprintf(&out, "-- move\n%s", moveText(d.lines))
			}
			return strings.ReplaceAll(out.String(), folder, "DIR")
		})
	})
}

// Whatever ports and protocols a broker has, no port is used twice, and only loopback is left to its listeners.
func TestRandomBrokers(t *testing.T) {
	folder := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		ports := rapid.SliceOfNDistinct(rapid.SampledFrom([]int{443, 9093, 9094, 9095, 9096, 9196, 19093, 19094, 29093, 65535}), 2, 5, rapid.ID).Draw(t, "ports")
		var listeners, protocolMap []string
		text := "node.id=1\ninter.broker.listener.name=L-0\nsasl.enabled.mechanisms=PLAIN\n" +
			"ssl.keystore.location=/k\nssl.keystore.password=SECRET: #'\nssl.truststore.location=/t\n"
		for i, port := range ports {
			host := rapid.SampledFrom([]string{"", "kafka1", "10.0.0.1", "[fd00::1]", "localhost"}).Draw(t, "host")
			listeners = append(listeners, fmt.Sprintf("l-%d://%s:%d", i, host, port))
			protocolMap = append(protocolMap, fmt.Sprintf("L-%d:%s", i, rapid.SampledFrom(protocols).Draw(t, "protocol")))
			text += rapid.SampledFrom([]string{
				"", "ssl.client.auth=required\n", fmt.Sprintf("listener.name.l-%d.ssl.client.auth=requested\n", i), fmt.Sprintf("listener.name.l-%d.ssl.truststore.location=/ü\\\\\n", i),
			}).Draw(t, "line")
		}
		text += "listeners=" + strings.Join(listeners, ", ") + "\nlistener.security.protocol.map=" + strings.Join(protocolMap, ",")
		d, err := derivation{folder: folder, hosts: []string{"kafka1"}}.of(t, text, nil)
		if err != nil {
			t.Fatal(err)
		}
		d.verify(t, text)
		c, _ := config.Load(config.Sources{YAML: folder + "/kcoord.yaml"})
		for _, port := range ports {
			if slices.ContainsFunc([]string{c.Admin, c.HTTP, c.Quorum.Listen}, func(a string) bool { return strings.HasSuffix(a, fmt.Sprint(":", port)) }) {
				t.Fatalf("kcoord uses the broker's port %d:\n%s", port, d.settings)
			}
		}
		for i, entry := range list(d.lines[0].Move) {
			port := d.broker.taken[(i+len(d.broker.taken)-1)%len(d.broker.taken)].loopback.Port // L-0 is last
			if entry != fmt.Sprintf("L-%d://127.0.0.1:%d", i, port) || slices.Contains(ports, port) {
				t.Fatalf("the move has %s", d.lines[0].Move)
			}
			ports = append(ports, port)
		}
	})
}
