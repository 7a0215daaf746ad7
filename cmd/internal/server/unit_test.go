package server

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/config"
)

// unit reads a systemd unit file and returns its settings by "Section.Name".
func unit(t *testing.T, file string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	settings, section := map[string]string{}, ""
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		name, value, isSetting := strings.Cut(line, "=")
		switch {
		case strings.HasPrefix(line, "#"):
		case strings.HasPrefix(line, "["):
			section = strings.Trim(line, "[]")
		case isSetting:
			settings[section+"."+name] = value
		}
	}
	return settings
}

// TestUnitKeepsStarting checks that systemd restarts kcoord every time it exits, for whatever reason. systemd ignores
// StartLimitIntervalSec outside of the section [Unit].
func TestUnitKeepsStarting(t *testing.T) {
	settings := unit(t, "../../../packaging/kcoord.service")
	for name, want := range map[string]string{"Unit.StartLimitIntervalSec": "0", "Service.Restart": "always"} {
		if got := settings[name]; got != want {
			t.Errorf("%s is %q, not %q", name, got, want)
		}
	}
}

// TestUnitWaitsForShutdown checks that systemd does not kill kcoord while it still completes requests.
func TestUnitWaitsForShutdown(t *testing.T) {
	c, err := config.Load(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	stop, err := time.ParseDuration(unit(t, "../../../packaging/kcoord.service")["Service.TimeoutStopSec"])
	if err != nil || stop <= c.ShutdownTimeout {
		t.Errorf("TimeoutStopSec is %s (%v), shutdown.timeout.ms %s", stop, err, c.ShutdownTimeout)
	}
}
