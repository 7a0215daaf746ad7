package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

const declareProviders = `config.providers=env, some,file,dir,vault
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.some.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.some.param.allowlist.pattern=RET.*|A
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.file.param.allowed.paths=/missing,HERE/allowed
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.vault.class=com.example.Vault
`

// withProviders creates files for the providers in a new working directory, and returns a properties file.
func withProviders(t *testing.T, lines string) string {
	t.Helper()
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("RETENTION", "20160")
	t.Setenv("A_PASSWORD", "hunter2")
	if err := os.Mkdir("allowed", 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, "allowed", "values", textfile.BOM+"low=1\r\nlow=160\r\n")
	write(t, "allowed", "high", "20\n")
	write(t, ".", "allowed-not", "low=160")
	if err := os.Symlink("../allowed-not", "allowed/link"); err != nil {
		t.Fatal(err)
	}
	return write(t, ".", "a.properties", strings.ReplaceAll(lines+"\n"+declareProviders, "HERE", dir))
}

func TestFilesOfBrokers(t *testing.T) {
	const set = "offsets.retention.minutes="
	for _, lines := range []string{
		set + "${env:RETENTION}",
		set + "${some:RETENTION}",
		set + "${dir:allowed:high}${file:HERE/allowed/values:low}",
		set + "20160\nssl.keystore.password=${file:HERE/allowed/none:a}\nssl.key.password=${vault:a:b}\ngroup.consumer.max.size=${vault:a:b}",
		set + "20160\ncruise.control.metrics.topic.auto.create=true\nopa.authorizer.allow.on.error=false\nplugin.flag",
		set + "20160\nlog.dirs=/a\nupstream=b:1\nopa.authorizer.url=x\nsecurity.protocol=SSL",
		set + "many\n" + set + "+020160 \t",
		textfile.BOM + "# B\xfcro\r\n" + set + "20\\\r\n  160\r\n",
		set + "20160\nauto.create.topics.enable=FALSE\ngroup.consumer.migration.policy=Disabled\ngroup.consumer.assignors=com.example.Sticky, range",
	} {
		c, err := Load(Sources{Properties: withProviders(t, lines), Env: os.Environ()})
		if x, _ := c.Explain("offsets.retention.minutes"); err != nil || c.Group.Retention != 20160*time.Minute || x.Value != "20160" {
			t.Errorf("%q: got %s, shown as %q: %v", lines, c.Group.Retention, x.Value, err)
		}
	}
}

func TestPlaceholdersWithoutValidValue(t *testing.T) {
	for value, want := range map[string]string{
		"${env:A_PASSWORD}":             `= "${env:A_PASSWORD}" in a.properties line 1: must be`,
		"${env:NOT_SET}":                "the variable NOT_SET is not set",
		"${env:a:RETENTION}":            "a variable has no path",
		"${some:A_PASSWORD}":            "does not match config.providers.some.param.allowlist.pattern",
		"${other:RETENTION}":            "does not declare its provider",
		"${vault:a:b}":                  "cannot run com.example.Vault",
		"${file:allowed/values:none}":   "has no key none",
		"${file:allowed/none:low}":      "cannot read allowed/none",
		"${file:allowed-not:low}":       "is not in the provider's allowed.paths",
		"${file:allowed/link:low}":      "is not in the provider's allowed.paths",
		"${dir:allowed:../allowed-not}": "has no file",
	} {
		sources := Sources{Properties: withProviders(t, "group.max.size="+value), Env: os.Environ()}
		if _, err := Load(sources); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", value, err, want)
		}
		sources.Flags = flags("group.max.size=5")
		if value != "${env:A_PASSWORD}" {
			load(t, sources)
		}
	}
}

func TestFilesOfClients(t *testing.T) {
	const jaas = "sasl.mechanism=PLAIN\nsecurity.protocol=sasl_plaintext \nsasl.jaas.config="
	for lines, want := range map[string]string{
		jaas + `password="${env:A_PASSWORD}";`: `password="hunter2"; 0`,
		jaas + `"${dir:allowed:high}"`:         `"20" 0`,
		jaas + "${env:NOT_SET}${a:b}":          "${env:NOT_SET}${a:b} 1",
		jaas + "grün\n# gr\xfcn":               "grün 0",
		jaas + "a\nbootstrap.servers=SASL_PLAINTEXT://b:1,\nacks=all\nssl.keystore.type=PKCS11\nssl.key.password=${vault:a:b}\nsasl.login.callback.handler.class=x": "a 1",
	} {
		up, warnings, err := ReadClientProperties(withProviders(t, lines), false)
		if got := fmt.Sprint(up.SASL.JAASConfig, " ", len(warnings)); err != nil || got != want || up.Protocol != SASLPlaintext {
			t.Errorf("%q: got %s, want %s: %v", lines, got, want, err)
		}
	}
	up, _, err := ReadClientProperties(withProviders(t, "ssl.endpoint.identification.algorithm=\nsecurity.protocol=SSL"), false)
	if err != nil || !up.SSL.SkipEndpointIdentification {
		t.Errorf("%+v, %v", up, err)
	}
}

func TestRangesOfKafka(t *testing.T) {
	c, err := loadLines(t, `offsets.retention.minutes=2147483647
offsets.retention.check.interval.ms=9223372036854775807
group.min.session.timeout.ms=-1
group.max.session.timeout.ms=-2
group.initial.rebalance.delay.ms=-1
offset.metadata.max.bytes=-1`)
	if g := c.Group; err != nil || g.Retention != forever || g.RetentionCheckInterval != forever || g.MinSessionTimeout >= 0 || g.MetadataMaxChars != -1 || len(c.Warnings) != 1 {
		t.Errorf("%+v, warnings %q: %v", g, c.Warnings, err)
	}
}

func TestMisspeltKeyOfBrokerCausesWarning(t *testing.T) {
	const lines = "log.dirs=/a\ncluster.id=a\ngroup.max.sise=20\nssl.keystore.key=a\nhunter2==\n"
	c, err := loadLines(t, lines)
	if got := fmt.Sprint(c.Warnings, c.Ignored); err != nil || !strings.Contains(got, "did you mean group.max.size?") || strings.Contains(got, "hunter2") {
		t.Errorf("%s: %v", got, err)
	}
	if _, err := loadLines(t, lines+"upstream=b:1"); err == nil {
		t.Error("a misspelt key was ignored in a file with kcoord's own keys")
	}
}

func TestRemovedKeyCausesWarning(t *testing.T) {
	const key = "transaction.restore.keep.open"
	dir := t.TempDir()
	for _, sources := range []Sources{
		{YAML: write(t, dir, "flat.yaml", key+": true")},
		{YAML: write(t, dir, "nested.yaml", "transaction: {restore: {keep: {open: false}}}")},
		{Properties: write(t, dir, "own.properties", "upstream=b:1\n"+key+"=false")},
		{Env: []string{envPrefix + "TRANSACTION_RESTORE_KEEP_OPEN=true"}},
	} {
		if c := load(t, sources); len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], "ignoring "+key) {
			t.Errorf("%+v: warnings %q", sources, c.Warnings)
		}
	}
}

func TestUnknownVariables(t *testing.T) {
	for name := range strings.FieldsSeq("VERSION HOME PATH BIN LOG_DIR OPTS IMAGE_TAG PORT PORT_9092_TCP_ADDR SERVICE_HOST ADMIN_SERVICE_PORT_GRPC") {
		if c := load(t, Sources{Env: []string{envPrefix + name + "=x"}}); len(c.Warnings) != 1 || !strings.HasSuffix(c.Warnings[0], name) {
			t.Errorf("%s: warnings %q", name, c.Warnings)
		}
	}
	for name := range strings.FieldsSeq("LOGLEVEL UPSTRAEM DAT CONFG GROUP_MAX_SISE OFFSETS_RETENTION_MS SASL_JAAS_CONFIG SUPER_USERS") {
		if _, err := Load(Sources{Env: []string{envPrefix + name + "=x"}}); err == nil {
			t.Errorf("%s was ignored", name)
		}
	}
}

func TestFormsOfYAML(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	for _, tc := range [][3]string{
		{"---\n# group.max.size: 20\n", "log.level", "info"},
		{"---\n---\nlog.level: warn\n---\n# end\n", "log.level", "warn"},
		{textfile.BOM + "# B\xfcro\r\nlog.level: warn\r\n", "log.level", "warn"},
		{"group:\n  # max.size: 20\nlistener.name.a:\n  ssl:\n", "log.level", "info"},
		{"group.max.size: 020", "group.max.size", "20"},
		{"data: ~/kcoord-data", "data", filepath.Join(home, "kcoord-data")},
		{"data: ~nobody/a", "data", "error: write the full path"},
		{"data: $HOME/a", "data", "error: does not expand variables"},
		{"data: ${env:HOME}/a", "data", "error: only in a properties file"},
		{"data: !env HOME", "data", "error: put it in quotes"},
		{"upstream.sasl.password: &hunter2", "data", "error: put it in quotes"},
		{"log.level: &a !!str warn", "log.level", "warn"},
		{"\nlisten: [::1]:9092", "listen", "error: line 2 has an IPv6 address"},
		{"sasl.server.max.receive.size: -1", "sasl.server.max.receive.size", "-1"},
		{"data: [a, b]", "data", "error: set only one"},
		{"a: &a {b: *a}", "data", "error: contains itself"},
		{"group:\n\tmax.size: 1", "data", "error: line 2 has a tab"},
		{"grup:\n", "data", "error: unknown key"},
	} {
		write(t, home, "a.yaml", tc[0])
		c, err := Load(Sources{YAML: "~/a.yaml"})
		x, _ := c.Explain(tc[1])
		if want, isError := strings.CutPrefix(tc[2], "error: "); isError && !strings.Contains(fmt.Sprint(err), want) || !isError && (err != nil || x.Value != want) {
			t.Errorf("%q: got %q, %v; want %s", tc[0], x.Value, err, tc[2])
		}
	}
}

func TestPlaceholderInYAMLCausesWarning(t *testing.T) {
	c := load(t, Sources{YAML: write(t, t.TempDir(), "a.yaml", "upstream.sasl.password: ${hunter2}")})
	if got := fmt.Sprint(c.Warnings); !strings.Contains(got, "keeps a placeholder as text") || strings.Contains(got, "hunter2") {
		t.Errorf("warnings %s", got)
	}
}

func TestLists(t *testing.T) {
	for _, list := range []string{"\n- User:CN=a,O=b\n- User:CN=c", "User:CN=a,O=b; User:CN=c;", "User:CN=a,O=b, User:CN=c"} {
		c := load(t, Sources{YAML: write(t, t.TempDir(), "a.yaml", "upstream: [PLAINTEXT://b:1]\nquorum.node.principals: "+list)})
		if !slices.Equal(c.Quorum.NodePrincipals, []string{"User:CN=a,O=b", "User:CN=c"}) || c.Upstream != "b:1" {
			t.Errorf("%q: got %q and %s", list, c.Quorum.NodePrincipals, c.Upstream)
		}
	}
}
