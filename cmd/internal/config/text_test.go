package config

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// TestValuesThatAreNotUTF8 checks that only a start accepts them. It reads them as a broker would, and warns.
func TestValuesThatAreNotUTF8(t *testing.T) {
	for _, tc := range []struct{ yaml, properties, where, atStart string }{
		{yaml: "\nbroker.groups: b\xfcro.*", where: "broker.groups in a.yaml line 2", atStart: "büro.*"},
		{yaml: "\ufeffbroker:\r\n  groups: [a, '\xe7\xe0']", where: "broker.groups in a.yaml line 2", atStart: "a|çà"},
		{yaml: "broker.groups: b\ufffdro", where: "broker.groups in a.yaml line 1", atStart: "b\ufffdro"},
		{properties: "\nbroker.groups=b\xfcro", where: "broker.groups in a.properties line 2", atStart: "büro"},
		{properties: "broker.groups=${file:allowed/latin:a}", where: "a in allowed/latin", atStart: "büro"},
		{properties: "broker.groups=${dir:allowed:latin}", where: "allowed/latin", atStart: "a=büro"},
	} {
		sources := Sources{Properties: withProviders(t, tc.properties), YAML: write(t, ".", "a.yaml", tc.yaml)}
		write(t, "allowed", "latin", "a=b\xfcro\n")
		want := tc.where + " is not valid UTF-8: save the file as UTF-8"
		expectRefusal(t, sources, want)
		sources.MustStart = true
		c := load(t, sources)
		if x, _ := c.Explain("broker.groups"); x.Value != tc.atStart || !strings.Contains(fmt.Sprint(c.Warnings), want) {
			t.Errorf("%+v: a start reads %q, with the warnings %q", tc, x.Value, c.Warnings)
		}
	}
}

func TestUnusedTextMayHaveAnyEncoding(t *testing.T) {
	sources := Sources{
		Properties: withProviders(t, "# B\xfcro\nlog.dirs=/b\xfcro\nplugin.\xfc=\xfc\nbroker.transactional.ids=${file:allowed/mixed:a}\nbroker.groups=\xfc"),
		YAML:       write(t, ".", "a.yaml", "# \x93B\xfcro\x94\nbroker.groups: büro # B\xfcro\n"),
		Env:        os.Environ(),
	}
	write(t, "allowed", "mixed", "a=büro\nb=b\xfcro\n")
	if c := load(t, sources); !c.BrokerGroups.MatchString("büro") || !c.BrokerTxns.MatchString("büro") || len(c.Warnings) != 0 {
		t.Errorf("the patterns are %v and %v, with the warnings %q", c.BrokerGroups, c.BrokerTxns, c.Warnings)
	}
}

func TestPasswordThatIsNotUTF8(t *testing.T) {
	file := withProviders(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=a\nsasl.password=hunter\xfc")
	_, _, err := ReadClientProperties(file, false)
	if got := fmt.Sprint(err); !strings.Contains(got, "sasl.password in a.properties line 4 is not valid UTF-8") || strings.Contains(got, "hunter") {
		t.Errorf("the error is %s", got)
	}
}

func TestAdviceForAnIDThatIsNotUTF8(t *testing.T) {
	const id = "caf\ufffd"
	c := load(t, Sources{YAML: write(t, t.TempDir(), "a.yaml", legacyGroupsName+": "+membercheck.Escape(id)+"=allow")})
	if patterns := c.Group.LegacyTxnCommitPatterns; len(patterns) != 1 || !patterns[0].Regexp.MatchString(id) {
		t.Errorf("the exemptions are %v", patterns)
	}
}

func TestUTF16NeedsItsMark(t *testing.T) {
	for _, text := range []string{"a\x00=\x00b\x00", "\x00a\x00=\x00b"} {
		file := write(t, t.TempDir(), "a", text)
		expectRefusal(t, Sources{Properties: file}, "save the file as UTF-8")
		expectRefusal(t, Sources{YAML: file}, "save the file as UTF-8")
	}
}
