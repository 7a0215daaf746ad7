//go:build helm

package chart

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const strimzi = examples + "strimzi/"

// testStrimzi validates the example with the definitions that Strimzi's generator derives from the classes of its API.
func testStrimzi(t *testing.T, s *apiServer) {
	jars, err := rig.JavaLibraries("io.strimzi:api:1.4.0", "io.strimzi:crd-generator:1.2.0")
	rig.Check(t, err)
	kafkas, users := filepath.Join(t.TempDir(), "kafkas.yaml"), filepath.Join(t.TempDir(), "users.yaml")
	rig.Output(t, rig.Java(t.Context(), jars, "io.strimzi.crdgenerator.CrdGenerator", "--target-kube", "1.16+", "--crd-api-version", "v1",
		"--api-versions", "v1", "--storage-version", "v1", "--yaml",
		"io.strimzi.api.kafka.model.kafka.Kafka="+kafkas, "io.strimzi.api.kafka.model.user.KafkaUser="+users))
	s.define(t, kafkas)
	s.define(t, users)

	validate := func(text string) error {
		o := object{"apiVersion": "kafka.strimzi.io/v1", "kind": "Kafka", "metadata": object{"name": "my-cluster"}}
		rig.Check(t, yaml.Unmarshal([]byte(text), &o))
		return s.validate(o)
	}
	user, kafka := string(read(t, strimzi+"user.yaml")), string(read(t, strimzi+"mtls/kafka.yaml"))
	for _, text := range []string{user, strings.Replace(user, "scram-sha-512", "tls", 1), kafka, string(read(t, strimzi+"kafka.yaml"))} {
		rig.Check(t, validate(text))
	}
	for _, text := range []string{strings.Replace(user, "[Write]", "[Writ]", 1), strings.Replace(kafka, "networkPolicyPeers", "networkPolicyPeer", 1)} {
		if validate(text) == nil {
			t.Errorf("the server accepts a mistake in:\n%s", text)
		}
	}

	// The schema admits every setting, but the operator drops those that it manages.
	var resource struct {
		Spec struct {
			Kafka struct {
				Config    object
				Listeners []struct {
					Authentication struct {
						Config object `yaml:"listenerConfig"`
					}
				}
			}
		}
	}
	rig.Check(t, yaml.Unmarshal([]byte(kafka), &resource))
	for class, settings := range map[string]object{
		"KafkaClusterSpec": resource.Spec.Kafka.Config, "listener.KafkaListenerAuthenticationCustom": resource.Spec.Kafka.Listeners[0].Authentication.Config,
	} {
		constants := rig.Output(t, rig.Java(t.Context(), jars, "com.sun.tools.javap.Main", "-constants", "io.strimzi.api.kafka.model.kafka."+class))
		for prefix := range strings.SplitSeq(regexp.MustCompile(`FORBIDDEN_PREFIXES = "(.*)"`).FindStringSubmatch(constants)[1], ", ") {
			for key := range settings {
				if strings.HasPrefix(key, prefix) {
					t.Errorf("Strimzi forbids %s", key)
				}
			}
		}
	}
}

func TestKafkaUserHasThePrintedRights(t *testing.T) {
	out, err := rig.Run(t, "rights", "--force", "--", "--bootstrap-server", "kafka:9092")
	rig.Check(t, err)
	var printed []string
	for _, m := range regexp.MustCompile(`User:kcoord --(\S+)(?: '(\*)')? (--operation .*)`).FindAllStringSubmatch(out, -1) {
		kind := strings.Replace(m[1], "transactional-id", "transactionalId", 1)
		printed = append(printed, fmt.Sprint(kind, m[2], strings.Fields(strings.ReplaceAll(m[3], "--operation", ""))))
	}
	user := find[struct {
		Spec struct {
			Authorization struct {
				ACLs []struct {
					Resource   struct{ Type, Name string }
					Operations []string
				}
			}
		}
	}](t, rig.ParseManifests(t, read(t, strimzi+"user.yaml")), "KafkaUser")
	var granted []string
	for _, acl := range user.Spec.Authorization.ACLs {
		granted = append(granted, fmt.Sprint(acl.Resource.Type, acl.Resource.Name, acl.Operations))
	}
	if len(printed) != strings.Count(out, "\n") || !slices.Equal(granted, printed) {
		t.Errorf("the KafkaUser has %q, but kcoord rights prints:\n%s", granted, out)
	}
}
