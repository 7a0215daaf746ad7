package config

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// numbered repeats a format with the numbers i and i+1.
func numbered(count int, format string) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, format, i, i+1)
	}
	return text.String()
}

func expectRefusal(t *testing.T, sources Sources, want string) {
	t.Helper()
	_, err := Load(sources)
	if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "\n") || len(got) > 1000 {
		t.Errorf("the error is %.1000s, want a short line with %q", got, want)
	}
}

func TestLimitsOfYAML(t *testing.T) {
	for _, tc := range [][2]string{
		{"a0: &a0 {}\n" + numbered(17, "a%[2]d: &a%[2]d {x: *a%[1]d, y: *a%[1]d}\n"), "aliases expand to more than the limit of 200000 entries"},
		{"a0: &a0 {}\n" + numbered(12, "a%[2]d: &a%[2]d {<<: [*a%[1]d, *a%[1]d, *a%[1]d]}\n"), "aliases expand"},
		{"a: &a " + strings.Repeat("x", 1<<16) + "\n" + numbered(300, "b%[1]d: *a\n"), "limit of 16 MiB"},
		{"ssl: &a {protocol: TLS}\nadmin.ssl: {<<: *a}", "line 2: merge keys"},
		{"a: &a [*a]", "contains itself"},
		{strings.Repeat("{a: ", 33) + strings.Repeat("}", 33), "32 levels"},
		{strings.Repeat("[", 20_000), "32 levels"},
		{strings.Repeat("{"+strings.Repeat("k", 400)+": ", 3) + "}}}", "limit of 1000 bytes"},
		{"a: [" + strings.Repeat("a,", maxYAMLEntries) + "]", "limit of 200000 entries"},
		{numbered(maxKeys+1, "a%[1]d: 1\n"), "limit of 10000 keys"},
		{strings.Repeat("\r", 200_001), "limit of 200000 lines"},
		{strings.Repeat(listenerPrefix, 60) + "a: 1", "unknown key"},
		{"lag.rules: " + strings.Repeat("a{1000}=2h,", 1001), "limit of 1000000 characters"},
		{legacyGroupsName + ": " + numbered(maxRules+1, "g%[1]d=allow,"), "limit of 20000 entries"},
		{"listeners: " + numbered(maxAddresses+1, "L%d://a:%d,"), "limit of 2000 addresses"},
		{"gateway.listen: " + numbered(maxAddresses+1, "%d=a:%d,"), "limit of 2000 addresses"},
		{"upstream.bootstrap.servers: " + numbered(maxAddresses+1, "a%d:%d,"), "limit of 2000 addresses"},
		{"quorum.bootstrap.servers: " + numbered(maxAddresses+1, "a%d:%d,"), "limit of 2000 addresses"},
		{"quorum.voters: " + numbered(maxAddresses+1, "%d@a:%d,"), "limit of 2000 addresses"},
		{"log.level: " + strings.Repeat("x", 2000), "must be one of"},
	} {
		expectRefusal(t, Sources{YAML: write(t, t.TempDir(), "a.yaml", tc[0])}, tc[1])
	}
}

func TestLimitsOfProperties(t *testing.T) {
	const provider = "config.providers=f\nconfig.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider\n"
	allowlist := strings.Replace(provider, "File", "EnvVar", 1) + "config.providers.f.param.allowlist.pattern="
	secrets := write(t, t.TempDir(), "secrets", "a="+strings.Repeat("x", 1<<20))
	for _, tc := range [][2]string{
		{strings.Repeat("#", 4<<20+1), "limit of 4 MiB"},
		{numbered(maxKeys+1, "a%[1]d=1\n"), "limit of 10000 keys"},
		{allowlist + strings.Repeat("a{1000}", 31) + "\ndata=${f:A}", "limit of 30000 characters"},
		{allowlist + "a{1000}\ndata=" + strings.Repeat("${f:A}", 31), "A does not match"}, // the pattern counts once
		{allowlist + "(?!B).*\ndata=${f:A}", "syntax of RE2"},
		{provider + "data=" + strings.Repeat("${f:"+secrets+":a}", 17), "limit of 16 MiB"},
	} {
		expectRefusal(t, Sources{Properties: write(t, t.TempDir(), "a.properties", tc[0])}, tc[1])
	}
}

func TestReloadKeepsTheSettingsOfAPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprintln(w, "log.level: warn")
	w.Close()
	for range 2 {
		c := load(t, Sources{YAML: fmt.Sprint("/dev/fd/", r.Fd())})
		if x, _ := c.Explain("log.level"); x.Value != "warn" {
			t.Errorf("log.level is %s", x.Value)
		}
	}
}

func TestLimitOfPatternsSparesEscapedNames(t *testing.T) {
	const signs = "[]:-{\\é\x00"
	for _, a := range signs {
		for _, b := range signs {
			want := string([]rune{a, b, a, b})
			if got, ok := unescapeGroup(membercheck.Escape(want)); !ok || got != want {
				t.Errorf("%q is read as %q", want, got)
			}
		}
	}
}
