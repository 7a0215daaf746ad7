package config

import (
	"bytes"
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "update docs/reference/configuration.md")

func TestDefaultsAreKafkas(t *testing.T) {
	c := load(t, Sources{})
	if c.Listen != "127.0.0.1:9092" || c.Shards != 50 || c.Group.MaxSize != 1<<31-1 || !c.AutoCreateTopics {
		t.Errorf("unexpected defaults: %+v", c)
	}
	if c.Group.Retention != 7*24*time.Hour || c.Group.RetentionCheckInterval != 10*time.Minute {
		t.Errorf("retention %s, checked every %s", c.Group.Retention, c.Group.RetentionCheckInterval)
	}
}

func TestPrecedence(t *testing.T) {
	dir := t.TempDir()
	properties := write(t, dir, "a.properties", "group.max.size=1\ngroup.min.session.timeout.ms=1\nnum.partitions=1\noffset.metadata.max.bytes=1\n")
	yaml := write(t, dir, "a.yaml", "group:\n  max.size: 2\n  min: {session: {timeout.ms: 2}}\nnum.partitions: 2\nproperties: a.properties\n")
	c := load(t, Sources{
		Flags: []Setting{{Key: "group.max.size", Value: "4"}},
		Env:   []string{"KCOORD_GROUP_MAX_SIZE=3", "KCOORD_GROUP_MIN_SESSION_TIMEOUT_MS=3", "KCOORD_CONFIG=" + yaml, "OTHER=1"},
	})
	if c.Group.MaxSize != 4 || c.Group.MinSessionTimeout != 3*time.Millisecond || c.NumPartitions != 2 || c.Group.MetadataMaxChars != 1 {
		t.Errorf("flag 4, environment 3, YAML 2, properties 1: got %d, %s, %d, %d",
			c.Group.MaxSize, c.Group.MinSessionTimeout, c.NumPartitions, c.Group.MetadataMaxChars)
	}
	if load(t, Sources{YAML: yaml, Properties: properties}).Group.MaxSize != 2 {
		t.Error("the YAML file does not override the properties file")
	}
}

func TestServerProperties(t *testing.T) {
	c := load(t, Sources{Properties: "testdata/broker.properties"})
	if c.NumPartitions != 3 || c.NodeID != 1 || c.Group.InitialRebalanceDelay != 0 || c.Group.Retention != time.Hour || c.Group.MaxSize != 11 {
		t.Errorf("unexpected settings: %+v", c)
	}
	want := "advertised.listeners controller.quorum.bootstrap.servers inter.broker.protocol.version " +
		"listener.name.internal.ssl.keystore.location listeners log.dirs process.roles"
	if got := strings.Join(c.Ignored, " "); got != want {
		t.Errorf("ignored %s, want %s", got, want)
	}
}

func TestUnsupportedSettings(t *testing.T) {
	c := load(t, Sources{Properties: "testdata/conform.properties"})
	if c.Group.MinSessionTimeout != 500*time.Millisecond || c.Group.MaxSize != 20 || len(c.Ignored) != 0 {
		t.Errorf("unexpected settings: %+v", c)
	}
	c = load(t, Sources{Flags: []Setting{{Key: "transaction.two.phase.commit.enable", Value: "true"}}})
	if len(c.Unsupported) == 0 {
		t.Error("no unsupported settings were reported")
	}
}

func TestInvalidSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	properties, yaml := Sources{Properties: "a.properties"}, Sources{YAML: "a.yaml"}
	for name, tc := range map[string]struct {
		sources Sources
		text    string // content of the file
		want    string
	}{
		"misspelt": {properties, "listen=a:1\n# x\ngroup.max.sise=20",
			`config: unknown key "group.max.sise" in a.properties line 3: did you mean group.max.size?`},
		"misspelt in YAML": {yaml, "listen: 127.0.0.1:1\ngroup:\n  max:\n    sise: 20\n",
			`config: unknown key "group.max.sise" in a.yaml line 4: did you mean group.max.size?`},
		"misspelt in the environment": {Sources{Env: []string{"KCOORD_LISTN=x"}}, "",
			`config: unknown key "listn" in the environment as KCOORD_LISTN: did you mean listen?`},
		"unlike any key": {properties, "completely.different.thing=1\nlisten=a:1",
			`config: unknown key "completely.different.thing" in a.properties line 1: ` + "`kcoord config explain` lists the keys"},
		"not a number": {properties, "group.max.size=many",
			`config: group.max.size = "many" in a.properties line 1: must be a whole number from 1 to 2147483647`},
		"out of range, of a later feature": {properties, "transaction.max.timeout.ms=0",
			`config: transaction.max.timeout.ms = "0" in a.properties line 1: must be a whole number of milliseconds from 1 to 2147483647; units such as 30m, 12h or 7d also work`},
		"not an address": {Sources{Flags: []Setting{{Key: "listen", Value: "9092", Source: "as --listen"}}}, "",
			`config: listen = "9092" as --listen: must be HOST:PORT`},
		"not one of": {Sources{Flags: []Setting{{Key: "log.level", Value: "loud", Source: "as --log-level"}}}, "",
			`config: log.level = "loud" as --log-level: must be one of info, trace, debug, warn, error`},
		"spaces in an exception": {yaml, "transaction.offset.commit.legacy.groups: a=warn, b = allow",
			`config: transaction.offset.commit.legacy.groups = "a=warn, b = allow" in a.yaml line 1: must be a comma-separated list of GROUP=POLICY, ` +
				`or empty; the policies are deny, warn and allow; remove the spaces around =`},
		"only for the broker": {Sources{Flags: []Setting{{Key: "log.dirs", Value: "x", Source: "as --set"}}}, "",
			`config: log.dirs as --set only concerns the broker: remove it`},
		"in the wrong order": {yaml, "group.min.session.timeout.ms: 1800001",
			`config: group.min.session.timeout.ms = 1800001 in a.yaml line 1: must be at most 1800000, the value of group.max.session.timeout.ms`},
		"no such file":            {Sources{Properties: "none.properties"}, "", `config: cannot read none.properties: no such file or directory`},
		"not YAML":                {yaml, "a: b: c", `config: a.yaml: mapping values are not allowed in this context`},
		"not a mapping":           {yaml, "hello", `config: a.yaml line 1: the file must be YAML with keys and values, for example "listen: 127.0.0.1:9092"`},
		"not an escape":           {properties, `listen=\u12`, `config: a.properties line 1: \u needs four hexadecimal digits`},
		"duplicate":               {yaml, "group:\n  max.size: 5\n  max:\n    size: 6", `config: a.yaml line 4: group.max.size was already set in line 2`},
		"two documents":           {yaml, "listen: a:1\n---\nadmin: a:2", `config: a.yaml line 2: the file has a second document: put all settings into one`},
		"invalid second document": {yaml, "listen: a:1\n---\n{", `config: a.yaml: line 3: did not find expected node content`},
		"list of things":          {yaml, "listen:\n- {a: b}", `config: a.yaml line 2: the items of listen must be plain values`},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.text != "" {
				write(t, ".", cmp.Or(tc.sources.YAML, tc.sources.Properties), tc.text)
			}
			_, err := Load(tc.sources)
			if err == nil || err.Error() != tc.want {
				t.Errorf("got  %v\nwant %s", err, tc.want)
			}
		})
	}
}

func TestNoDuplicateKeys(t *testing.T) {
	if len(byName) != len(table) {
		t.Error("a key is in the table twice")
	}
	for name := range byName {
		// In a properties file, the listeners and their security are the broker's.
		if isBrokerKey(name) && !strings.Contains(name, "listener") && !strings.HasPrefix(name, "ssl.") && !strings.HasPrefix(name, "sasl.") {
			t.Errorf("%s is in the table and in brokerkeys.txt", name)
		}
	}
}

func TestDocumentationIsUpToDate(t *testing.T) {
	const file = "../../../docs/reference/configuration.md"
	var want bytes.Buffer
	if err := Document(&want); err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(file, want.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil || !bytes.Equal(got, want.Bytes()) {
		t.Errorf("%s is out of date (%v): run go test ./cmd/internal/config -update", file, err)
	}
}

func load(t *testing.T, sources Sources) Config {
	t.Helper()
	c, err := Load(sources)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestWatchListsTopicsLessOften(t *testing.T) {
	upstream := Setting{Key: "upstream", Value: "127.0.0.1:9092"}
	for want, flags := range map[time.Duration][]Setting{
		5 * time.Second: {upstream},
		time.Second:     {upstream, {Key: "topics.refresh.interval.ms", Value: "1000"}},
	} {
		if c, err := Load(Sources{WatchesOnly: true, Flags: flags}); err != nil || c.TopicsRefresh != want {
			t.Errorf("got %v and %v, want %v", c.TopicsRefresh, err, want)
		}
	}
}
