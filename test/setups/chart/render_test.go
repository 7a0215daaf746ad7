//go:build helm

package chart

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

const (
	namespace = "kafka"
	examples  = "../../../packaging/helm/examples/"
	upstream  = "--set=upstream=kafka:9092"
)

// releases has helm's flags by the name of the release. The long names have the most characters that helm allows.
var releases = map[string][]string{
	"kcoord":                      {upstream},
	"7.single":                    {upstream, "--set=replicas=1"},
	strings.Repeat("a", 52) + "1": {upstream},
	strings.Repeat("a", 52) + "2": {upstream},
	"watch":                       {"--values", examples + "values-watch.yaml"},
	"iam":                         {upstream, "--set=watch=true,brokers.tls.enabled=true,brokers.sasl.mechanism=AWS_MSK_IAM,serviceAccountName=default"},
	"blanks":                      {"--values", "testdata/blanks.yaml"},
	"sasl":                        {"--values", examples + "values-sasl.yaml"},
	"mtls":                        {"--values", examples + "values-mtls.yaml"},
	"everything":                  {"--values", "testdata/everything.yaml"},
	"listeners":                   {"--values", "testdata/listeners.yaml"},
	"strimzi":                     {"--values", strimzi + "values.yaml"},
	"strimzi-mtls":                {"--values", strimzi + "values.yaml", "--values", strimzi + "mtls/values.yaml"},
	"strimzi-watch":               {"--values", strimzi + "values.yaml", "--values", strimzi + "mtls/values.yaml", "--set=watch=true"},
}

var rendered = map[string][]rig.Manifest{}

// render returns the objects of one of the releases.
func render(t *testing.T, release string) []rig.Manifest {
	t.Helper()
	if rendered[release] == nil {
		rendered[release] = rig.RenderChart(t, release, namespace, releases[release]...)
	}
	return rendered[release]
}

func read(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(file)
	rig.Check(t, err)
	return text
}

// find decodes the first object of a kind.
func find[T any](t *testing.T, objects []rig.Manifest, kind string) (object T) {
	t.Helper()
	i := slices.IndexFunc(objects, func(m rig.Manifest) bool { return m.Kind == kind })
	if i < 0 {
		t.Fatalf("there is no %s", kind)
	}
	objects[i].Decode(t, &object)
	return object
}

func TestLint(t *testing.T) {
	for _, release := range []string{"kcoord", "sasl", "mtls", "watch", "everything", "listeners", "strimzi"} {
		_, err := rig.Helm(t, append([]string{"lint", "--strict", rig.ChartDir(t)}, releases[release]...)...)
		rig.Check(t, err)
	}
}

func TestBadValues(t *testing.T) {
	for set, want := range map[string]string{
		"upstream=":                   "set upstream to",
		"upstream=kafka":              "/upstream",
		"replica=5":                   "'replica' not allowed",
		"replicas=2":                  "/replicas",
		"quorum.tls.secret=a":         "'secret' not allowed",
		"storage.size=10":             "/storage/size",
		"clients.basePort=9000":       "/clients/basePort",
		"brokers.sasl.mechanism=NTLM": "/brokers/sasl/mechanism",
		"brokers.sasl.secretName=a":   "set brokers.sasl.mechanism",
		"brokers.tls.caSecretName=a":  "set brokers.tls.enabled",
		"clients.tls.caSecretName=a":  "set clients.tls.secretName",
		"admin.tls.secretName=a":      "set admin.tokensSecretName",
		"serviceMonitor.enabled=true,brokers.tls.enabled=true": "set serviceMonitor.tokenSecretName",
		"prometheusRule.enabled=true":                          "set serviceMonitor.enabled",
		"settings.quorum.listen=127.0.0.1:1":                   "managed by the chart",
		"settings.admin=127.0.0.1:1":                           "managed by the chart",
		"settings.upstream.sasl.password=a":                    "KCOORD_UPSTREAM_SASL_PASSWORD",
		`settings.upstream\.sasl\.jaas\.config=a`:              "is a secret",
		"settings.listener.name.a.ssl.key.password=a":          "is a secret",
	} {
		if _, err := rig.Helm(t, "template", rig.ChartDir(t), upstream, "--set", set); err == nil {
			t.Errorf("the chart accepts %s", set)
		} else if !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}
}

func TestBadListeners(t *testing.T) {
	const ports, external = `"port": 9192, "basePort": 20000`, `"external": {"domain": "example.com", "brokerIds": [0]`
	const restricted = external + `, "spec": {"loadBalancerSourceRanges": ["192.0.2.0/24"]}}`
	for listeners, want := range map[string]string{
		`"a": {"port": 9192}`:      "basePort",
		`"admin": {` + ports + `}`: "choose another name",
		`"a": {` + ports + `, ` + external + `, "spec": {"type": "NodePort"}}}`:                                   "external.spec.type is managed by the chart",
		`"a": {` + ports + `, "upstream": "a:1", "brokers": {"tls": {"enabled": true, "issuerSecretName": "a"}}}`: "set listeners.a.tls.caSecretName",
		`"a": {"port": 9095, "basePort": 20000}`:                                                                  "the metrics and listeners.a both use the port 9095",
		`"a": {"port": 9192, "basePort": 10099}`:                                                                  "clients and listeners.a both use the port 10099",
		`"a": {` + ports + `, "brokers": {}}`:                                                                     "upstream",
		`"a": {` + ports + `, "tls": {"caSecretName": "a"}}`:                                                      "set listeners.a.tls.secretName",
		`"a": {` + ports + `, "external": {"domain": "a"}}`:                                                       "brokerIds",
		`"a": {` + ports + `, ` + external + `}}`:                                                                 "open to everyone",
		`"a": {` + ports + `, "tls": {"secretName": "a"}, ` + external + `}}`:                                     "open to everyone",
		`"a": {` + ports + `, "upstream": "a:1", "brokers": {"sasl": {"mechanism": "PLAIN"}}, ` + external + `}}`: "open to everyone",
		`"a": {` + ports + `, ` + restricted + `}, "b": {"port": 9193, "basePort": 21000, ` + restricted + `}`:    "both use the domain example.com",
	} {
		if _, err := rig.Helm(t, "template", rig.ChartDir(t), upstream, "--set-json=listeners={"+listeners+"}"); err == nil {
			t.Errorf("the chart accepts %s", listeners)
		} else if !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}
}

// TestWatchMountsNoSecretOfClients lets one file of values serve a watch and the gateways. The issuer's key is of no use to a watch.
func TestWatchMountsNoSecretOfClients(t *testing.T) {
	var names []string
	for _, volume := range find[statefulSet](t, render(t, "strimzi-watch"), "StatefulSet").Spec.Template.Spec.Volumes {
		names = append(names, volume.Name)
	}
	if want := []string{"config", "brokers", "brokers-ca"}; !slices.Equal(names, want) {
		t.Errorf("got the volumes %v, want %v", names, want)
	}
}

// TestSecretSettings checks that the chart knows all settings that the documentation marks as secrets.
func TestSecretSettings(t *testing.T) {
	secrets := regexp.MustCompile("`(\\S+)` †").FindAllSubmatch(read(t, "../../../docs/reference/configuration.md"), -1)
	if len(secrets) == 0 {
		t.Fatal("the documentation marks no secrets")
	}
	for _, key := range secrets {
		_, err := rig.Helm(t, "template", rig.ChartDir(t), upstream, "--set", "settings."+string(key[1])+"=a")
		if err == nil || !strings.Contains(err.Error(), "is a secret") {
			t.Errorf("%s: got %v, want a refusal", key[1], err)
		}
	}
}

func TestReleasesShareNoName(t *testing.T) {
	owners := map[string]string{}
	for release := range releases {
		for _, m := range render(t, release) {
			if other := owners[m.Kind+m.Name]; other != "" {
				t.Errorf("the releases %s and %s both have the %s %s", release, other, m.Kind, m.Name)
			}
			owners[m.Kind+m.Name] = release
		}
	}
}

func TestGracePeriodExceedsShutdownTimeout(t *testing.T) {
	for release, timeout := range map[string]int{"kcoord": 10, "everything": 120} {
		if got := find[statefulSet](t, render(t, release), "StatefulSet").Spec.Template.Spec.Grace; got <= timeout {
			t.Errorf("%s: the grace period is %d s, but kcoord may take %d s", release, got, timeout)
		}
	}
}

// TestAffinityKeepsPodsApart checks that the user's terms are added to the chart's term, and do not replace it.
func TestAffinityKeepsPodsApart(t *testing.T) {
	const term = `{"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "kafka"}}}`
	for spread, own := range map[string]string{"required": term, "preferred": `{"weight": 1, "podAffinityTerm": ` + term + `}`} {
		field := spread + "DuringSchedulingIgnoredDuringExecution"
		objects := rig.RenderChart(t, "kcoord", namespace, upstream, "--set=spread.nodes="+spread, "--set-json=affinity.podAntiAffinity."+field+"=["+own+"]")
		terms := fmt.Sprint(podOf(t, objects)["spec"].(object)["affinity"])
		if !strings.Contains(terms, "topologyKey:rack") || !strings.Contains(terms, "topologyKey:kubernetes.io/hostname") {
			t.Errorf("%s: got %s, want terms for racks and for nodes", spread, terms)
		}
	}
}

// TestLargeNumbers passes numbers as a values file does: Helm reads them as floats.
func TestLargeNumbers(t *testing.T) {
	objects := rig.RenderChart(t, "kcoord", namespace, upstream, `--set-json=settings={"a": 1000000, "b": 1e15, "c": "9223372036854775807"}`)
	config := find[struct{ Data map[string]string }](t, objects, "ConfigMap").Data["kcoord.yaml"]
	if want := "a: 1000000\nb: 1000000000000000\nc: \"9223372036854775807\"\n"; !strings.HasPrefix(config, want) {
		t.Errorf("got %s, want it to begin with %s", config, want)
	}
	_, err := rig.Helm(t, "template", rig.ChartDir(t), upstream, `--set-json=settings={"a": 9223372036854775807}`)
	if err == nil || !strings.Contains(err.Error(), "put it in quotes") {
		t.Errorf("got %v, want a refusal to round the number", err)
	}
}

func TestAlerts(t *testing.T) {
	documented := read(t, "../../../docs/alerts.yaml")
	if !slices.Equal(documented, read(t, filepath.Join(rig.ChartDir(t), "alerts.yaml"))) {
		t.Fatal("the alerts differ: run cp docs/alerts.yaml packaging/helm/kcoord")
	}
	type alerts struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	var want alerts
	rig.Check(t, yaml.Unmarshal(documented, &want))
	got := find[struct{ Spec alerts }](t, render(t, "sasl"), "PrometheusRule").Spec
	const scope = `namespace="kafka",job="sasl-kcoord-nodes"`
	unscope := strings.NewReplacer("{"+scope+"}", "", scope+",", "")
	for g, group := range want.Groups {
		for r, rule := range group.Rules {
			if expr := got.Groups[g].Rules[r].Expr; expr == rule.Expr || unscope.Replace(expr) != rule.Expr || strings.Contains(expr, "}{") {
				t.Errorf("%s: got %s, want %s with the labels %s", rule.Alert, expr, rule.Expr, scope)
			}
		}
	}
}
