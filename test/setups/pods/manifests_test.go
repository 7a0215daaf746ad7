//go:build helm && linux

package pods

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// The types of this file list every field that the test understands. Decoding fails on any other field.

// ignored is the type of the fields that do not change how the processes of a pod run here.
type ignored any

type metadata struct {
	Name, Namespace     string
	Labels, Annotations map[string]string
}

type header struct {
	APIVersion ignored `yaml:"apiVersion"`
	Kind       string
	Metadata   metadata
}

// fileSet is a ConfigMap or a Secret.
type fileSet struct {
	header `yaml:",inline"`
	Type   ignored
	Data   map[string]string
}

type service struct {
	header `yaml:",inline"`
	Spec   struct {
		Type                     string
		ClusterIP                string `yaml:"clusterIP"`
		PublishNotReadyAddresses bool   `yaml:"publishNotReadyAddresses"`
		Selector                 map[string]string
		TrafficPolicy            ignored    `yaml:"externalTrafficPolicy"`
		Ports                    []struct { // a headless Service leads to all ports
			Name ignored
			Port int
		}
	}
}

type statefulSet struct {
	header `yaml:",inline"`
	Spec   struct {
		Replicas            int
		ServiceName         string                `yaml:"serviceName"`
		PodManagementPolicy string                `yaml:"podManagementPolicy"`
		MinReadySeconds     int                   `yaml:"minReadySeconds"`
		UpdateStrategy      struct{ Type string } `yaml:"updateStrategy"`
		Selector            ignored
		Template            podTemplate
		Claims              []struct {
			APIVersion ignored `yaml:"apiVersion"`
			Kind, Spec ignored
			Metadata   metadata
		} `yaml:"volumeClaimTemplates"`
	}
}

type podTemplate struct {
	Metadata metadata
	Spec     struct {
		InitContainers []container `yaml:"initContainers"`
		Containers     []container
		Volumes        []volume
		GracePeriod    int `yaml:"terminationGracePeriodSeconds"`
		Security       struct {
			identity            `yaml:",inline"`
			FSGroup             int    `yaml:"fsGroup"`
			FSGroupChangePolicy string `yaml:"fsGroupChangePolicy"`
		} `yaml:"securityContext"`

		Affinity     ignored
		Spread       ignored `yaml:"topologySpreadConstraints"`
		Token        ignored `yaml:"automountServiceAccountToken"`
		ServiceLinks ignored `yaml:"enableServiceLinks"` // a headless Service has none
	}
}

type identity struct {
	User    *int    `yaml:"runAsUser"`
	Group   *int    `yaml:"runAsGroup"`
	NonRoot ignored `yaml:"runAsNonRoot"` // the test always refuses root
	Seccomp ignored `yaml:"seccompProfile"`
}

type container struct {
	Name          string
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   *struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name     string
		Number   int `yaml:"containerPort"`
		Protocol ignored
	}
	Mounts []struct {
		Name     string
		Path     string `yaml:"mountPath"`
		ReadOnly bool   `yaml:"readOnly"`
	} `yaml:"volumeMounts"`
	Startup   *probe `yaml:"startupProbe"`
	Liveness  *probe `yaml:"livenessProbe"`
	Readiness *probe `yaml:"readinessProbe"`
	Security  struct {
		identity     `yaml:",inline"`
		ReadOnlyRoot bool                   `yaml:"readOnlyRootFilesystem"`
		Escalation   ignored                `yaml:"allowPrivilegeEscalation"`
		Capabilities struct{ Drop ignored } // the process has none
	} `yaml:"securityContext"`

	Image, Resources ignored
	PullPolicy       ignored `yaml:"imagePullPolicy"`
	MessagePolicy    ignored `yaml:"terminationMessagePolicy"`
}

type probe struct {
	HTTPGet  struct{ Path, Port string } `yaml:"httpGet"`
	Period   int                         `yaml:"periodSeconds"`
	Timeout  int                         `yaml:"timeoutSeconds"`
	Failures int                         `yaml:"failureThreshold"`
}

type volume struct {
	Name      string
	EmptyDir  *struct{} `yaml:"emptyDir"`
	ConfigMap *struct {
		Name       string
		projection `yaml:",inline"`
	} `yaml:"configMap"`
	Secret *struct {
		Name       string `yaml:"secretName"`
		projection `yaml:",inline"`
	}
}

type projection struct {
	Mode  int `yaml:"defaultMode"`
	Items []struct{ Key, Path string }
}

// manifests has the objects of a release.
type manifests struct {
	configMaps, secrets map[string]map[string]string // the files of each object
	services            []service
	set                 statefulSet
}

func decodeManifests(t *testing.T, text []byte) manifests {
	m := manifests{configMaps: map[string]map[string]string{}, secrets: map[string]map[string]string{}}
	kinds, objects := yaml.NewDecoder(bytes.NewReader(text)), yaml.NewDecoder(bytes.NewReader(text))
	objects.KnownFields(true)
	for {
		var h header
		err := kinds.Decode(&h)
		if errors.Is(err, io.EOF) {
			return m
		}
		rig.Check(t, err)
		decode := func(object any) {
			if err := objects.Decode(object); err != nil {
				t.Fatalf("teach test/setups/pods what the %s %s needs: %v", h.Kind, h.Metadata.Name, err)
			}
		}
		switch h.Kind {
		case "ConfigMap":
			var f fileSet
			decode(&f)
			m.configMaps[h.Metadata.Name] = f.Data
		case "Secret":
			var f fileSet
			decode(&f)
			for name, encoded := range f.Data {
				content, err := base64.StdEncoding.DecodeString(encoded)
				rig.Check(t, err)
				f.Data[name] = string(content)
			}
			m.secrets[h.Metadata.Name] = f.Data
		case "Service":
			var s service
			decode(&s)
			if s.Spec.ClusterIP != "None" && !s.isBalancer() {
				t.Fatalf("teach test/setups/pods about the Service %s, which is neither headless nor a load balancer", h.Metadata.Name)
			}
			m.services = append(m.services, s)
		case "StatefulSet":
			decode(&m.set)
			if s := m.set.Spec; len(s.Template.Spec.Containers) != 1 || s.UpdateStrategy.Type == "OnDelete" {
				t.Fatal("test/setups/pods understands only rolling updates of pods with one container")
			}
		case "", "PodDisruptionBudget":
			decode(new(ignored))
		default:
			t.Fatalf("teach test/setups/pods about the %s %s", h.Kind, h.Metadata.Name)
		}
	}
}
