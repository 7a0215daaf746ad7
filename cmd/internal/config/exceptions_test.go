package config

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

func loadExemptions(list string) (Config, error) {
	return Load(Sources{Flags: []Setting{{Key: legacyGroupsName, Value: list, Source: "as --set"}}})
}

func TestExceptionsOnSeveralLines(t *testing.T) {
	file := filepath.Join(t.TempDir(), "settings")
	for _, form := range []string{
		": |\n  a=allow\n\n  b c=warn\n", ": |-\r\n  a=allow,\r\n  b c=warn,", ": >\n  a=allow\n  b c=warn", ":\n  a=ALLOW\n  b c=warn",
		": \"a=allow\n  b c=warn\"", ":\n- a=allow # why\n- b c=warn", ": [a=allow,\n  b c=warn]", ":\n  a: allow\n  b c: warn",
		"=a=allow,\\\n  b c=warn", "=a=allow \\\n  b c=warn", `=a=allow\nb c=warn`,
	} {
		if err := os.WriteFile(file, []byte(legacyGroupsName+form+"\n"+legacyClientsName+form), 0o600); err != nil {
			t.Fatal(err)
		}
		sources := Sources{YAML: file}
		if form[0] == '=' {
			sources = Sources{Properties: file}
		}
		c, err := Load(sources)
		if err != nil || len(c.Warnings) > 0 || !maps.Equal(c.LegacyClientIDs, map[string]string{"a": "allow", "b c": "warn"}) ||
			!maps.Equal(c.Group.LegacyTxnCommitOf, map[string]group.LegacyPolicy{"a": group.AllowLegacy, "b c": group.WarnLegacy}) {
			t.Errorf("%q: got %v and %v, warnings %q, error %v", form, c.Group.LegacyTxnCommitOf, c.LegacyClientIDs, c.Warnings, err)
		}
	}
}

func TestExemptNamesMeanOnlyThemselves(t *testing.T) {
	names := []string{"a.b", "a(b", "a+b", "(a)", "a|b", "a[b", "c]d", "app[1]", `corp\dev`, `a\Q`, `a\`, "a*", "a(.*", "a=b", "a ", "a$b"}
	c, err := loadExemptions(strings.Join(names, "=allow,") + "=allow")
	if err != nil || len(c.Group.LegacyTxnCommitPatterns) > 0 || len(c.Group.LegacyTxnCommitOf) != len(names) {
		t.Fatalf("got %v and %v, error %v", c.Group.LegacyTxnCommitOf, c.Group.LegacyTxnCommitPatterns, err)
	}
	for _, name := range names {
		if c.Group.LegacyTxnCommitOf[name] != group.AllowLegacy {
			t.Errorf("%q is not exempt", name)
		}
	}
}

func TestExemptPatterns(t *testing.T) {
	for pattern, id := range map[string]string{"pay.*": "payouts", "(a|b)": "b", "a-(b|c)": "a-c", "a[0-9]{1,3}": "a12", `a\d+`: "a1", "a[,].+": "a,b"} {
		c, err := loadExemptions(pattern + "=warn,.*=allow")
		patterns := c.Group.LegacyTxnCommitPatterns
		if err != nil || len(c.Warnings) > 0 || len(patterns) != 2 {
			t.Fatalf("%s: got %v, warnings %q, error %v", pattern, patterns, c.Warnings, err)
		}
		if p := patterns[0]; p.Policy != group.WarnLegacy || !p.Regexp.MatchString(id) || p.Regexp.MatchString("x"+id) {
			t.Errorf("%s: got %v", pattern, p)
		}
		if c.Group.LegacyTxnCommitOf[pattern] != group.WarnLegacy {
			t.Errorf("%s does not match the group with this id", pattern)
		}
	}
}

func TestDoubtfulExemptions(t *testing.T) {
	for list, want := range map[string]string{
		"a=allowb=allow": "put commas", "a=alow b=allow": "check the policies", "a=allow;b=allow": "put commas", "- a=allow": "begins with -", "a=warn,a|b=allow": "Entry 2 is one exact name",
		"pay*=allow": "not a pattern", "pay(.+=allow": "not a pattern", "(a | b)=allow": "space must be part",
	} {
		if c, err := loadExemptions(list); err != nil || !strings.Contains(strings.Join(c.Warnings, ""), want) {
			t.Errorf("%s: got %q, %v; want a warning with %q", list, c.Warnings, err, want)
		}
	}
	for _, list := range []string{"a\nb=allow", "a,b=allow", "a=alow\nb=allow", "a=allow\na=deny", "=allow", "a=allow b"} {
		if _, err := loadExemptions(list); err == nil {
			t.Errorf("%q is accepted", list)
		}
	}
}

func TestAdviceExemptsExactlyItsGroup(t *testing.T) {
	parts := append(strings.Split("a.*+?|()[]{}^$\\,;=:#-!&%@'\"` \t\n\x00\u00a0ü", ""), "=allow", ".*", "${HOME}", `\Q`)
	rapid.Check(t, func(t *rapid.T) {
		id := strings.Join(rapid.SliceOfN(rapid.SampledFrom(parts), 0, 8).Draw(t, "id"), "")
		entry := strings.Split(membercheck.Exemption(id), `"`)[1]
		settings, err := parseYAML("a.yaml", legacyGroupsName+": "+entry+",other=warn")
		if err != nil {
			t.Fatal(err)
		}
		c, err := Load(Sources{Flags: settings})
		want := map[string]group.LegacyPolicy{id: group.AllowLegacy, "other": group.WarnLegacy}
		if err != nil || len(c.Warnings)+len(c.Group.LegacyTxnCommitPatterns) > 0 || !maps.Equal(c.Group.LegacyTxnCommitOf, want) {
			t.Fatalf("%s: got %v, warnings %q, error %v", settings[0].Value, c.Group.LegacyTxnCommitOf, c.Warnings, err)
		}
	})
}
