//go:build kafka

package securitytest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/kcoord/kcoord/internal/freeport"
	"github.com/kcoord/kcoord/internal/launch"
)

// node is a running kcoord.
type node struct {
	*launch.Process
	at       addresses
	logFile  string
	settings []string
}

var build = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("KCOORD"); path != "" {
		return path, nil
	}
	path := filepath.Join(scratch, "kcoord")
	return path, launch.Build(path)
})

// command returns a kcoord command. Each setting is KEY=VALUE, and the last one for a key wins.
func command(t *testing.T, settings []string, args ...string) *exec.Cmd {
	t.Helper()
	path, err := build()
	must(t, err)
	cmd := exec.Command(path, args...)
	for key, value := range parsePairs(strings.Join(settings, "\n"), "\n", "=") {
		if key != "" {
			cmd.Args = append(cmd.Args, "--set", key+"="+value)
		}
	}
	return cmd
}

// account returns the settings with which kcoord logs in at a broker.
func account(b broker, i identity) []string {
	settings := []string{
		"upstream.bootstrap.servers=" + b.at[i.listener], "upstream.security.protocol=" + protocols[i.listener],
		"upstream.ssl.truststore.type=PEM", "upstream.ssl.truststore.location=" + file("ca.crt"),
		"upstream.ssl.keystore.type=PEM", "upstream.ssl.keystore.location=" + file(i.user+".pem"),
	}
	if i.mechanism != "" {
		settings = append(settings, "upstream.sasl.mechanism="+i.mechanism, "upstream.sasl.username="+i.user, "upstream.sasl.password="+i.password)
	}
	return settings
}

// listeners returns the settings for listeners in front of a broker's listeners with the same names.
func listeners(b broker, at addresses, names ...string) []string {
	settings := []string{
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + file("server.pem"),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + file("ca.crt"),
		"upstream.issuer.ssl.keystore.type=PEM", "upstream.issuer.ssl.keystore.location=" + file("issuer.pem"),
	}
	var urls, mapped []string
	for _, name := range names {
		urls, mapped = append(urls, name+"://"+at[name]), append(mapped, name+":"+protocols[name])
		prefix := listenerPrefix(name)
		settings = append(settings, prefix+"upstream.bootstrap.servers="+b.at[name], prefix+"upstream.security.protocol="+protocols[name])
		if protocols[name] == "SSL" {
			settings = append(settings, prefix+"ssl.client.auth=required")
		}
	}
	return append(settings, "listeners="+strings.Join(urls, ","), "listener.security.protocol.map="+strings.Join(mapped, ","))
}

func listenerPrefix(name string) string { return "listener.name." + strings.ToLower(name) + "." }

// gatewayPorts returns a value of gateway.listen with a free port for each broker.
func gatewayPorts() string {
	var ports []string
	for _, b := range brokers {
		ports = append(ports, fmt.Sprint(b.id, "=127.0.0.1:0"))
	}
	return strings.Join(ports, ",")
}

// gatewaySettings returns the settings of a gateway with the listeners CLIENT, SECURE, REAUTH and TLS.
func gatewaySettings(t *testing.T) []string {
	names, at := []string{"CLIENT", "SECURE", "REAUTH", "TLS"}, addresses{}
	settings := account(brokers[0], withSCRAM.on("SECURE").as("kcoord"))
	settings = append(settings, "listener.name.reauth.upstream.sasl.mechanism=PLAIN")
	for _, name := range names {
		at[name] = freeport.Address()
		settings = append(settings, listenerPrefix(name)+"gateway.listen="+gatewayPorts())
	}
	return append(settings, listeners(brokers[0], at, names...)...)
}

// startGateway starts a kcoord with gatewaySettings and more, and waits until it is ready.
func startGateway(t *testing.T, more ...string) *node {
	t.Helper()
	n := start(t, append(gatewaySettings(t), more...)...)
	n.awaitReady(t)
	return n
}

// start starts a kcoord. If the test fails, it shows the end of the log.
func start(t *testing.T, settings ...string) *node {
	t.Helper()
	createUsers(t)
	dir := t.TempDir()
	settings = slices.Concat([]string{
		"data=" + filepath.Join(dir, "data"), "admin=127.0.0.1:0", "http=127.0.0.1:0", "group.initial.rebalance.delay.ms=0",
		"authentication.timeout.ms=60000", // for a busy machine
	}, settings)
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	urls := parsePairs(strings.Join(settings, "\n"), "\n", "=")["listeners"]
	n := &node{at: parsePairs(urls, ",", "://"), logFile: log.Name(), settings: settings}
	t.Cleanup(func() {
		log.Close()
		if text := n.log(t); t.Failed() {
			t.Logf("kcoord's log:\n%s", text[max(0, len(text)-6000):])
		}
	})
	n.Process, err = launch.Start(testContext(t), command(t, settings, "serve"), func(line []byte) { fmt.Fprintf(log, "%s\n", line) })
	must(t, err)
	t.Cleanup(n.Kill)
	return n
}

func (n *node) log(t *testing.T) string {
	text, err := os.ReadFile(n.logFile)
	must(t, err)
	return string(text)
}

func (n *node) awaitReady(t *testing.T) {
	t.Helper()
	await(t, "kcoord's readiness", func(context.Context) error {
		_, err := n.get("/readyz")
		return err
	})
}

// get returns a page of the HTTP port.
func (n *node) get(path string) (string, error) {
	resp, err := http.Get("http://" + n.HTTP + path)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

// metric returns the value of a series, which must exist.
func (n *node) metric(t *testing.T, series string) float64 {
	t.Helper()
	page, err := n.get("/metrics")
	must(t, err)
	value, err := strconv.ParseFloat(parsePairs(page, "\n", " ")[series], 64)
	must(t, err)
	return value
}

// ask runs a command that uses the admin API, until it succeeds.
func (n *node) ask(t *testing.T, args ...string) string {
	t.Helper()
	var out []byte
	await(t, fmt.Sprint("kcoord ", args), func(context.Context) (err error) {
		if out, err = command(t, nil, append(args, "--admin", n.Admin)...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	return string(out)
}
