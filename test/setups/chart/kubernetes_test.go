//go:build helm

package chart

import (
	"net/http"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestKubernetes(t *testing.T) {
	s := startAPIServer(t)
	for release := range releases {
		t.Run("accepts "+release, func(t *testing.T) { expectValid(t, s, render(t, release)) })
	}
	for _, file := range []string{"sidecar.yaml", "maintenance.yaml", "empty-claim.yaml"} {
		t.Run("accepts "+file, func(t *testing.T) { expectValid(t, s, rig.ParseManifests(t, read(t, examples+file))) })
	}
	t.Run("refuses bad pods", func(t *testing.T) {
		for field, want := range map[string]string{"hostPID": "violates PodSecurity", "hostPid": "unknown field"} {
			pod := podOf(t, render(t, "kcoord"))
			pod["spec"].(object)[field] = true
			if err := s.validate(pod); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", field, err, want)
			}
		}
	})
	t.Run("accepts the resources for Strimzi", func(t *testing.T) { testStrimzi(t, s) })
	t.Run("upgrades", func(t *testing.T) { testUpgrades(t, s) })
	t.Run("upgrade with a pod down", func(t *testing.T) { testUpgradeWithPodDown(t, s) })
}

func expectValid(t *testing.T, s *apiServer, objects []rig.Manifest) {
	for _, m := range objects {
		var o object
		m.Decode(t, &o)
		rig.Check(t, s.validate(o))
		if m.Kind == "StatefulSet" { // Pod Security is enforced only for pods
			rig.Check(t, s.validate(podOf(t, objects)))
		}
	}
}

// podOf returns the first pod of the StatefulSet, with the fields that its controller adds.
func podOf(t *testing.T, objects []rig.Manifest) object {
	type metadata struct{ Name string }
	set := find[struct {
		Metadata metadata
		Spec     struct {
			Service  string `yaml:"serviceName"`
			Template struct{ Metadata, Spec object }
			Claims   []struct{ Metadata metadata } `yaml:"volumeClaimTemplates"`
		}
	}](t, objects, "StatefulSet")
	pod, name := set.Spec.Template, set.Metadata.Name+"-0"
	pod.Metadata["name"], pod.Spec["hostname"], pod.Spec["subdomain"] = name, name, set.Spec.Service
	pod.Metadata["labels"].(object)["controller-revision-hash"] = set.Metadata.Name + "-0123456789"
	for _, claim := range set.Spec.Claims {
		pod.Spec["volumes"] = append(pod.Spec["volumes"].([]any), object{
			"name": claim.Metadata.Name, "persistentVolumeClaim": object{"claimName": claim.Metadata.Name + "-" + name},
		})
	}
	return object{"apiVersion": "v1", "kind": "Pod", "metadata": pod.Metadata, "spec": pod.Spec}
}

func testUpgrades(t *testing.T, s *apiServer) {
	type state struct {
		replicas              int
		checksum, certificate string
	}
	upgrade := func(args ...string) (string, error) {
		return s.helm(t, append([]string{"upgrade", "kcoord", rig.ChartDir(t), upstream}, args...)...)
	}
	stateAfter := func(_ string, err error) state {
		t.Helper()
		rig.Check(t, err)
		var secret struct{ Data map[string]string }
		var set struct {
			Spec struct {
				Replicas int
				Template struct {
					Metadata struct{ Annotations map[string]string }
				}
			}
		}
		rig.Check(t, s.call(http.MethodGet, "/api/v1/namespaces/kafka/secrets/kcoord-quorum", nil, &secret))
		rig.Check(t, s.call(http.MethodGet, "/apis/apps/v1/namespaces/kafka/statefulsets/kcoord", nil, &set))
		return state{set.Spec.Replicas, set.Spec.Template.Metadata.Annotations["checksum/config"], secret.Data["tls.crt"]}
	}

	notes, err := s.helm(t, "install", "kcoord", rig.ChartDir(t), upstream)
	first := stateAfter(notes, err)
	if want := "bootstrap.servers=kcoord.kafka.svc.cluster.local:9092"; !strings.Contains(notes, want) {
		t.Errorf("the notes lack %s:\n%s", want, notes)
	}
	notes, err = s.helm(t, append([]string{"install", "strimzi", rig.ChartDir(t)}, releases["strimzi"]...)...)
	rig.Check(t, err)
	rig.Expect(t, notes, `bootstrap.servers=strimzi-kcoord-0.kafka.example.com:9192,\S+,\S+\n +security.protocol=SASL_SSL`)
	_, err = s.helm(t, append([]string{"install", "sasl", rig.ChartDir(t)}, releases["sasl"]...)...)
	rig.Check(t, err)
	_, err = s.helm(t, "install", "watch", rig.ChartDir(t), upstream, "--set=watch=true")
	rig.Check(t, err)
	_, err = s.helm(t, append([]string{"upgrade", "watch", rig.ChartDir(t)}, releases["watch"]...)...)
	rig.Check(t, err)
	for release, change := range map[string]string{"kcoord": "--set=watch=true", "watch": "--set=watch=false"} {
		if _, err := s.helm(t, "upgrade", release, rig.ChartDir(t), upstream, change); err == nil || !strings.Contains(err.Error(), "another release") {
			t.Errorf("%s %s: got %v, want a refusal", release, change, err)
		}
	}
	if same := stateAfter(upgrade()); same != first {
		t.Errorf("an upgrade without changes has turned %v into %v", first, same)
	}
	if grown := stateAfter(upgrade("--set=replicas=5")); grown.replicas != 5 || grown.checksum == first.checksum || grown.certificate != first.certificate {
		t.Errorf("got %v after %v, want five replicas, a new checksum and the same certificate", grown, first)
	}

	if _, err := upgrade("--set=replicas=3"); err == nil || !strings.Contains(err.Error(), "could lose its majority") {
		t.Errorf("got %v, want a refusal to delete voters", err)
	}
	stateAfter(upgrade("--set=replicas=5,settings.quorum.auto.join.enable=false"))
	if shrunk := stateAfter(upgrade("--set=replicas=3")); shrunk != first {
		t.Errorf("got %v after shrinking, want %v", shrunk, first)
	}

	// A restore begins by deleting the StatefulSet, and ends with an upgrade.
	rig.Check(t, s.call(http.MethodDelete, "/apis/apps/v1/namespaces/kafka/statefulsets/kcoord", object{}, nil))
	if restored := stateAfter(upgrade("--set=quorum.clusterId=new")); restored != first {
		t.Errorf("got %v after a restore, want %v", restored, first)
	}
}
