package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func valueOf(t *testing.T, sources Sources, key string) string {
	t.Helper()
	x, err := load(t, sources).Explain(key)
	if err != nil {
		t.Fatal(err)
	}
	return x.Value
}

// Each key that counts time or bytes reads its default with a unit, from each source.
func TestAllDurationsAndSizesTakeUnits(t *testing.T) {
	dir := t.TempDir()
	for _, k := range table {
		var value string
		switch {
		case !k.Literal || k.Allowed == "true or false":
			continue
		case strings.Contains(k.Allowed, "milliseconds"):
			value = k.Default + "ms"
		case strings.Contains(k.Allowed, "minutes"):
			value = k.Default + "m"
		case strings.Contains(k.Name+k.Doc, "bytes"):
			value = k.Default + "B"
		default:
			if _, err := Load(Sources{Flags: []Setting{{Key: k.Name, Value: k.Default + "B"}}}); err == nil {
				t.Errorf("%s is a count, but takes a unit", k.Name)
			}
			continue
		}
		for _, sources := range []Sources{
			{Flags: []Setting{{Key: k.Name, Value: value, Source: "as --set"}}},
			{Env: []string{"KCOORD_" + strings.ToUpper(strings.ReplaceAll(k.Name, ".", "_")) + "=" + value}},
			{YAML: write(t, dir, "a.yaml", k.Name+": "+value)},
			{Properties: write(t, dir, "a.properties", k.Name+"="+value)},
		} {
			if got := valueOf(t, sources, k.Name); got != k.Default {
				t.Errorf("%s=%s is read as %s", k.Name, value, got)
			}
		}
	}
}

func TestUnits(t *testing.T) {
	for setting, want := range map[string]string{
		"history.retention.ms=30d": "2592000000", "history.retention.ms=1h 30m": "5400000", "offsets.retention.minutes=2w": "20160",
		"history.max.bytes=2GiB": "2147483648", "history.max.bytes=1.5 gb": "1500000000", "history.max.bytes=512Mi": "536870912",

		"offsets.retention.minutes=90s":   "must be a whole number of minutes",
		"history.retention.ms=1M":         "units such as 30m",
		"history.retention.ms=2GiB":       "units such as 30m",
		"history.max.bytes=2G":            "units such as 512KiB",
		"history.max.bytes=1,5GiB":        "units such as 512KiB",
		"history.max.bytes=100.0001KiB":   "must be a whole number",
		"history.max.bytes=9999999999TiB": "must be a whole number",
		"transaction.max.timeout.ms=30d":  `"30d" (2592000000) as --set: must be a whole number of milliseconds from 1 to 2147483647`,
	} {
		key, value, _ := strings.Cut(setting, "=")
		sources := Sources{Flags: []Setting{{Key: key, Value: value, Source: "as --set"}}}
		if _, err := Load(sources); err != nil {
			if !strings.Contains(want, " ") || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", setting, err, want)
			}
		} else if got := valueOf(t, sources, key); got != want {
			t.Errorf("%s is read as %s, want %s", setting, got, want)
		}
	}
}

func TestAllListsCanBeYAMLLists(t *testing.T) {
	for _, k := range table {
		if k.form == onePattern || strings.Contains(k.Allowed, "list") {
			if settings, err := parseYAML("a.yaml", k.Name+": [a, b]"); err != nil || len(settings[0].Value) != len("a,b") {
				t.Errorf("%s: %v, %v", k.Name, settings, err)
			}
		}
	}
}

func TestYAMLListsAndMaps(t *testing.T) {
	for _, tc := range []struct{ key, yaml, want string }{
		{"broker.groups", "['(?i)a', b.*]", "(?:(?i)a)|b.*"},
		{"broker.transactional.ids", "[]", ""},
		{"lag.rules", "{s3-.*: 2h, .*: ignore}", "s3-.*=2h,.*=ignore"},
		{"lag.rules", "[{b: 2h}, a=1d]", "b=2h,a=1d"},
		{"gateway.listen", "{1: 'h:1', '*': 'h:200'}", "1=h:1,*=h:200"},
		{"listener.name.a.gateway.advertise", "{1: 'h:1'}", "1=h:1"},
		{"listener.security.protocol.map", "{A: SSL, B: PLAINTEXT}", "A:SSL,B:PLAINTEXT"},
		{"max.connections.per.ip.overrides", "{app: 5, '::1': 7}", "app:5,::1:7"},
		{"quorum.voters", "{1: 'h:1', 2: 'h:2'}", "1@h:1,2@h:2"},
	} {
		settings, err := parseYAML("a.yaml", tc.key+": "+tc.yaml)
		if err != nil || len(settings) != 1 || settings[0].Value != tc.want {
			t.Errorf("%s: %s is read as %v, %v", tc.key, tc.yaml, settings, err)
		} else if k, _ := findKey(tc.key); k.apply(&Config{}, settings[0]) != nil {
			t.Errorf("%s: %s is refused", tc.key, tc.want)
		}
	}
	for _, text := range []string{"lag.rules: {a: [1h]}", "broker.groups: [{a: b}]", "history.max.bytes: [1, 2]"} {
		if _, err := parseYAML("a.yaml", text); !strings.Contains(fmt.Sprint(err), "a.yaml line 1: ") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestBootstrapServersReload(t *testing.T) {
	next := load(t, Sources{Flags: []Setting{{Key: "quorum.bootstrap.servers", Value: "a:1,b:1", Source: "as --set"}}})
	if current, _ := load(t, Sources{}).Reload(next); !reflect.DeepEqual(current.Quorum.BootstrapServers, []string{"a:1", "b:1"}) {
		t.Error(current.Quorum.BootstrapServers)
	}
}
