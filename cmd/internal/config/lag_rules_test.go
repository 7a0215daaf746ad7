package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag"
)

func TestLagRules(t *testing.T) {
	entries := []string{"s3-[0-9]{1,3}=2h", "a[,]b=c = Ignore", "tmp-.*=ignore-topic", "perf-consumer-.*=1m", ".*=PT5M"}
	file := func(name, text string) string {
		name = filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	list := strings.Join(entries, ", ")
	for _, sources := range []Sources{
		{YAML: file("list.yaml", "lag:\n  rules:\n  - "+strings.Join(entries, "\n  - "))},
		{YAML: file("lines.yaml", "lag.rules: |\n  "+strings.Join(entries, "\n  "))},
		{Properties: file("a.properties", "lag.rules="+list)},
		{Env: []string{"KCOORD_LAG_RULES=" + list}},
		{Flags: []Setting{{Key: lagRulesName, Value: list, Source: "as --set"}}},
	} {
		c, err := Load(sources)
		if err != nil || len(c.Warnings) > 0 || !c.LagRules.IgnoresTopic("tmp-1") || c.LagRules.IgnoresTopic("a-tmp-1") {
			t.Fatalf("%v: %v, %v, %v", sources, c.LagRules, c.Warnings, err)
		}
		for rule, groups := range map[lag.Rule][]string{
			{LateAfter: 2 * time.Hour}:   {"s3-12"},
			{LateAfter: 5 * time.Minute}: {"s3-1234", "tmp-1", "console-consumer-billing"},
			{LateAfter: time.Minute}:     {"perf-consumer-1"},
			{IsIgnored: true}:            {"a,b=c", "console-consumer-1", "console-share-consumer", "perf-share-consumer"},
		} {
			for _, id := range groups {
				if got := c.LagRules.Of(id); got != rule {
					t.Errorf("%v: %s has %v, not %v", sources, id, got, rule)
				}
			}
		}
	}
}

func TestInvalidLagRules(t *testing.T) {
	for value, want := range map[string]string{
		"a,b=ignore": "write a|b", "=1h": "is not PATTERN=", "*=1h": "invalid pattern", "a=ignor,b=1h": `"a=ignor" has an invalid value`, "a=60": "2h", "a=5s": "at least 1m",
	} {
		if _, err := Load(Sources{Flags: []Setting{{Key: lagRulesName, Value: value, Source: "as --set"}}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v lacks %s", value, err, want)
		}
	}
}
