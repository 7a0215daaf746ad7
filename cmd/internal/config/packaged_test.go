package config

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestPackagedSettings checks the file that the deb and the rpm install: as it is, and with its comments turned on.
func TestPackagedSettings(t *testing.T) {
	text, err := os.ReadFile("../../../packaging/linux/kcoord.yaml")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name, text string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	shipped := strings.ReplaceAll(string(text), "/etc/kafka/server.properties", write("server.properties", "group.max.size=20\n"))
	commented := regexp.MustCompile(`(?m)^#([a-z])`)
	turnOn := func(text, in string) string {
		text = strings.Replace(text, in, commented.ReplaceAllString(in, "$1"), 1)
		if strings.Contains(text, "\nlisteners:") { // as the file says
			text = regexp.MustCompile(`(?m)^(listen|advertise):.*`).ReplaceAllString(text, "")
		}
		return text
	}
	cases := map[string]string{"shipped": shipped, "all": turnOn(shipped, shipped)}
	for paragraph := range strings.SplitSeq(shipped, "\n\n") {
		if at := commented.FindStringIndex(paragraph); at != nil {
			key, _, _ := strings.Cut(paragraph[at[0]+1:], ":")
			cases[key] = turnOn(shipped, paragraph)
		}
	}
	if cases["quorum.listen"] == "" {
		t.Fatal("found no commented settings of a quorum")
	}
	proxy, err := Load(Sources{YAML: write("kcoord.yaml", cases["broker.groups"])})
	for _, names := range []*regexp.Regexp{proxy.BrokerGroups, proxy.BrokerTxns} {
		if err != nil || names == nil || !names.MatchString("any name") {
			t.Errorf("the settings of a mere proxy leave only %v to the broker, error %v", names, err)
		}
	}
	for name, text := range cases {
		c, err := Load(Sources{YAML: write("kcoord.yaml", text)})
		if err != nil || len(c.Warnings)+len(c.Ignored)+len(c.Unsupported) > 0 {
			t.Errorf("%s: error %v, warnings %q, ignored %q, unsupported %q", name, err, c.Warnings, c.Ignored, c.Unsupported)
		}
	}
}
