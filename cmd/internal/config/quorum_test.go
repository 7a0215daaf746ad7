package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func loadLines(t *testing.T, lines string) (Config, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte(lines), 0o644); err != nil {
		t.Fatal(err)
	}
	return Load(Sources{Properties: file})
}

func TestQuorumOfTheBrokersIsIgnored(t *testing.T) {
	c, err := loadLines(t, "controller.quorum.voters=7@broker:1\ncontroller.quorum.bootstrap.servers=broker:1\nquorum.voters=1@a:1, 2@[::1]:2")
	if err != nil || !slices.Equal(c.Quorum.Voters, []Voter{{1, "a:1"}, {2, "[::1]:2"}}) || c.Quorum.BootstrapServers != nil {
		t.Fatalf("got %+v, %v", c.Quorum, err)
	}
}

func TestWrongQuorumSettings(t *testing.T) {
	for lines, want := range map[string]string{
		"quorum.voters=1@a:1,1@b:1":                         "without duplicates",
		"quorum.voters=-1@a:1":                              "ID@HOST:PORT",
		"quorum.bootstrap.servers=a":                        "HOST:PORT",
		"quorum.listen=0.0.0.0:9095":                        "set quorum.advertise",
		"quorum.advertise=a:0":                              "set quorum.advertise",
		"quorum.ssl.keystore.location=a":                    "set both",
		"quorum.voters=1@a:1\nquorum.auto.join.enable=true": "static quorum",
		"quorum.listen=a:9203\ngateway.listen=*=a:9200":     "quorum.listen uses that port",
	} {
		if _, err := loadLines(t, lines); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", lines, err, want)
		}
	}
}
