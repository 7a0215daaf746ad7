//go:build linux && kafka && full

package supervision

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// partitions is the size of both internal topics. Each coordinator broker leads a third.
const partitions = 6

// deployment has the commands for the pods of sidecar.yaml. A supervisor runs them, and the rig runs only
// the data broker.
type deployment struct {
	*rig.Site
	t *testing.T
	example
	topic string
	hosts []*host
}

// host is the place of a coordinator broker and its sidecar.
type host struct {
	index, brokerID         int
	format, sidecar, broker []string // command lines
	configFile              string
	addresses               map[string]string // on loopback, by the port in the example
}

func newDeployment(t *testing.T) *deployment {
	s := &deployment{t: t, example: readExample(t, "sidecar.yaml")}
	sizes := rig.Settings{"offsets.topic.num.partitions": strconv.Itoa(partitions), "transaction.state.log.num.partitions": strconv.Itoa(partitions)}
	brokers := rig.NewBrokers(t, 1+s.replicas, sizes)
	s.Site = &rig.Site{Brokers: brokers, Data: brokers[:1], Coordinators: brokers[1:]}
	data := brokers[0]
	data.Client.Name, data.Settings["transaction.partition.verification.enable"] = "CLIENT", "true"
	data.Launch()

	maps.Copy(s.config, sizes)
	ca := ssltest.NewCA(t, "quorum")
	s.config["quorum.ssl.keystore.location"], s.config["quorum.ssl.truststore.location"] = ca.Issue(t, "node").Keystore, ca.Truststore
	delete(s.config, "quorum.ssl.key.location")
	s.config["admin"], s.config["http"] = "127.0.0.1:9094", "0.0.0.0:9095" // as in the image
	for i := range s.replicas {
		s.hosts = append(s.hosts, &host{index: i, addresses: map[string]string{}})
	}
	for i, h := range s.hosts {
		s.prepareSidecar(h)
		s.prepareBroker(h, s.Coordinators[i])
	}
	data.Start()
	s.topic = "input"
	rig.Check(t, data.Direct.CreateTopic(s.topic))
	return s
}

var podAddress = regexp.MustCompile(`(?:\w+-(\d)\.[\w.]+\.cluster\.local|0\.0\.0\.0|127\.0\.0\.1):(\d+)`)

// onLoopback gives each port of each pod a free address.
func (s *deployment) onLoopback(h *host, text string) string {
	return podAddress.ReplaceAllStringFunc(text, func(address string) string {
		m, owner := podAddress.FindStringSubmatch(address), h
		if index, err := strconv.Atoi(m[1]); err == nil {
			owner = s.hosts[index]
		}
		if owner.addresses[m[2]] == "" {
			owner.addresses[m[2]] = freeport.Address()
		}
		return owner.addresses[m[2]]
	})
}

// variables returns the environment of a container.
func (s *deployment) variables(h *host, c containerSpec) map[string]string {
	fields := map[string]string{
		"metadata.name": fmt.Sprint(s.name, "-", h.index), "metadata.labels['apps.kubernetes.io/pod-index']": strconv.Itoa(h.index),
	}
	all := map[string]string{}
	for _, v := range c.Env {
		value := v.Value + fields[v.From.Field.Path]
		for name, earlier := range all {
			value = strings.ReplaceAll(value, "$("+name+")", earlier)
		}
		all[v.Name] = s.onLoopback(h, value)
	}
	return all
}

func (s *deployment) prepareSidecar(h *host) {
	dir := s.t.TempDir()
	delete(s.config, "broker.groups") // as after the set-up
	config, err := yaml.Marshal(s.config)
	rig.Check(s.t, err)
	h.configFile = filepath.Join(dir, "kcoord.yaml")
	write(s.t, h.configFile, s.onLoopback(h, string(config)))
	command := func(c containerSpec) []string {
		env := s.variables(h, c)
		env["KCOORD_CONFIG"], env["KCOORD_DATA"] = h.configFile, filepath.Join(dir, "data")
		env["KCOORD_QUORUM_NODE_ID"] = strconv.Itoa(h.index) // a loopback address does not have the pod's number
		line := []string{"env"}
		for name, value := range env {
			line = append(line, name+"="+value)
		}
		return slices.Concat(line, []string{rig.Executable(s.t)}, c.Args)
	}
	h.format, h.sidecar = command(s.format), command(s.sidecar)
}

// prepareBroker turns the variables into settings and formats the broker, as Kafka's image does.
func (s *deployment) prepareBroker(h *host, b *rig.Broker) {
	settings := rig.Settings{}
	for name, value := range s.variables(h, s.broker) {
		if name, ok := strings.CutPrefix(name, "KAFKA_"); ok {
			settings[strings.ReplaceAll(strings.ToLower(name), "_", ".")] = value
		}
	}
	delete(settings, "cordoned.log.dirs") // the set-up lifts the cordon to place the topics
	for _, name := range []string{"log.dirs", "controller.quorum.bootstrap.servers", "log.cleaner.dedupe.buffer.size", "offsets.topic.num.partitions", "transaction.state.log.num.partitions"} {
		settings[name] = b.Settings[name]
	}
	var err error
	h.brokerID, err = strconv.Atoi(settings["node.id"])
	rig.Check(s.t, err)
	b.ID = h.brokerID
	file := rig.WriteProperties(s.t, settings)
	_, err = rig.Tool(s.t, "kafka.tools.StorageTool", "format", "--no-initial-controllers", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", file)
	rig.Check(s.t, err)
	java := rig.Java(s.t.Context(), b.ClassPath, "kafka.Kafka", file)
	rig.Check(s.t, java.Err)
	h.broker = append([]string{java.Path}, java.Args[1:]...)
}

// command returns a command that ignores the settings in the environment.
func command(line ...string) *exec.Cmd {
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	return cmd
}

func write(t *testing.T, file, text string) {
	t.Helper()
	rig.Check(t, os.MkdirAll(filepath.Dir(file), 0o700))
	rig.Check(t, os.WriteFile(file, []byte(text), 0o600))
}
