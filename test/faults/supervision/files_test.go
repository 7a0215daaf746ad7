package supervision

import (
	"cmp"
	"os"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

const packaging = "../../../packaging/"

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	rig.Check(t, err)
	return string(text)
}

// unitDuration returns the last value of a setting in kcoord's unit and its drop-in.
func unitDuration(t *testing.T, name string) time.Duration {
	t.Helper()
	var last string
	for line := range strings.Lines(read(t, packaging+"kcoord.service") + read(t, packaging+"sidecar/kcoord.service.d/kafka.conf")) {
		if value, ok := strings.CutPrefix(line, name+"="); ok {
			last = strings.TrimSpace(value)
		}
	}
	d, err := time.ParseDuration(last)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return d
}

// example has the parts of a Kubernetes example that decide how a pod behaves.
type example struct {
	name                    string // of the StatefulSet
	replicas                int
	maxUnavailable          int
	grace                   time.Duration
	config                  rig.Settings
	format, sidecar, broker containerSpec
}

type containerSpec struct {
	Args []string
	Env  []struct {
		Name, Value string
		From        struct {
			Field struct {
				Path string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	Startup   *probe `yaml:"startupProbe"`
	Liveness  *probe `yaml:"livenessProbe"`
	Readiness *probe `yaml:"readinessProbe"`
}

type probe struct {
	Get       struct{ Path, Port string } `yaml:"httpGet"`
	Delay     int                         `yaml:"initialDelaySeconds"`
	Period    int                         `yaml:"periodSeconds"`
	Timeout   int                         `yaml:"timeoutSeconds"`
	Failures  int                         `yaml:"failureThreshold"`
	Successes int                         `yaml:"successThreshold"`
	Grace     int                         `yaml:"terminationGracePeriodSeconds"`
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// These methods apply the defaults of Kubernetes.

func (p *probe) period() time.Duration  { return seconds(cmp.Or(p.Period, 10)) }
func (p *probe) timeout() time.Duration { return seconds(cmp.Or(p.Timeout, 1)) }
func (p *probe) failures() int          { return cmp.Or(p.Failures, 3) }

// graceAfter returns the time between SIGTERM and SIGKILL after a probe has failed. The kubelet allows at least 2 s.
func (e example) graceAfter(p *probe) time.Duration {
	return max(cmp.Or(seconds(p.Grace), e.grace), 2*time.Second)
}

func readExample(t *testing.T, file string) (e example) {
	for _, m := range rig.ParseManifests(t, []byte(read(t, packaging+"helm/examples/"+file))) {
		var object struct {
			Data map[string]string
			Spec struct {
				Replicas       int
				MaxUnavailable int `yaml:"maxUnavailable"`
				Template       struct {
					Spec struct {
						Grace      int             `yaml:"terminationGracePeriodSeconds"`
						Init       []containerSpec `yaml:"initContainers"`
						Containers []containerSpec
					}
				}
			}
		}
		m.Decode(t, &object)
		switch pod := object.Spec.Template.Spec; m.Kind {
		case "ConfigMap":
			rig.Check(t, yaml.Unmarshal([]byte(object.Data["kcoord.yaml"]), &e.config))
		case "PodDisruptionBudget":
			e.maxUnavailable = object.Spec.MaxUnavailable
		case "StatefulSet":
			e.name, e.replicas, e.grace = m.Name, object.Spec.Replicas, seconds(cmp.Or(pod.Grace, 30))
			e.format, e.sidecar, e.broker = pod.Init[0], pod.Init[1], pod.Containers[0]
		}
	}
	return e
}
