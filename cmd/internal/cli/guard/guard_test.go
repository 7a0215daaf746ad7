package guard

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

// machine stands for systemd, with a sidecar that reports every three seconds.
type machine struct {
	began         time.Time
	sidecar       string // "up", "down", "frozen", "cut-off" or "unknown"
	process       int
	aliveAt       time.Duration
	broker, wants string
	actions       []string
}

func (m *machine) systemctl(_ context.Context, args ...string) (string, error) {
	now := time.Since(m.began) + time.Hour
	switch {
	case args[0] != "show":
		m.broker = map[string]string{"stop": "inactive", "start": "active"}[args[0]]
		m.actions = append(m.actions, fmt.Sprintf("%s at %.0fs", args[0], time.Since(m.began).Seconds()))
		return "", nil
	case m.sidecar == "unknown":
		return "", errors.New("systemd does not answer")
	case m.sidecar == "down":
		m.process, m.aliveAt = m.process+1, 0
	case m.aliveAt == 0, m.sidecar != "frozen" && now-m.aliveAt >= 3*time.Second:
		m.aliveAt = now
	}
	state, status := map[bool]string{true: "activating", false: "active"}[m.sidecar == "down"], map[bool]string{true: CutOffStatus}[m.sidecar == "cut-off"]
	return fmt.Sprintf("ActiveState=%s\nMainPID=%d\nStatusText=%s\nWatchdogTimestampMonotonic=%d\n\nActiveState=%s\nWants=%s\n",
		state, m.process, status, m.aliveAt.Microseconds(), m.broker, m.wants), nil
}

func TestGuard(t *testing.T) {
	for name, c := range map[string]struct{ steps, want string }{
		"a healthy sidecar":                {"up 1h", ""},
		"a restart that takes long":        {"up 8s down 12s up 1m", ""},
		"a restart every half minute":      {strings.Repeat("up 25s down 5s ", 20), ""},
		"a freeze that the watchdog ends":  {"up 8s frozen 9s down 4s up 1m", ""},
		"a sidecar that does not start":    {"up 9s down 51s up 1m", "stop at 25s, start at 76s"},
		"a freeze, and then no start":      {"up 9s frozen 9s down 1m", "stop at 25s"},
		"a sidecar that keeps crashing":    {strings.Repeat("up 2s down 1s ", 40), "stop at 15s"},
		"a sidecar that keeps freezing":    {strings.Repeat("frozen 9s down 3s ", 10), "stop at 22s"},
		"a sidecar that is cut off":        {"up 9s cut-off 51s up 1m", "stop at 10s, start at 75s"},
		"a broker that was stopped before": {"up 9s inactive down 1m up 1m", ""},
		"a broker that is stopping":        {"up 9s deactivating down 1m inactive up 1m", ""},
		"the guard restarts":               {"up 9s down 30s restart 21s up 1m", "stop at 25s, start at 76s"},
		"an operator starts both":          {"up 9s down 30s up active 1m", "stop at 25s"},
		"and then stops the broker":        {"up 9s down 30s up active 2s inactive 1m", "stop at 25s"},
		"an operator starts it too early":  {"up 9s down 30s active 1m", "stop at 25s, stop at 55s"},
		"or while the sidecar is cut off":  {"up 9s cut-off 30s active 1m", "stop at 10s, stop at 40s"},
		"a crash soon after maintenance":   {"up 9s inactive down 1m up active 2s down 1s up 1m", ""},
		"systemd does not answer":          {"up 9s unknown 1m up 1m", ""},
		"the broker is untied":             {"up 9s untie down 1m", ""},
	} {
		t.Run(name, func(t *testing.T) {
			mark := filepath.Join(t.TempDir(), "mark")
			synctest.Test(t, func(t *testing.T) {
				if got := runSteps(t, mark, c.steps); got != c.want {
					t.Errorf("the guard's actions are %q, want %q", got, c.want)
				}
			})
		})
	}
}

func runSteps(t *testing.T, mark, steps string) string {
	m := &machine{began: time.Now(), sidecar: "up", broker: "active", wants: SidecarUnit + " " + Unit}
	start := func() (stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		go (&guard{broker: "kafka.service", mark: mark, systemctl: m.systemctl, log: zerolog.Nop()}).run(ctx)
		synctest.Wait()
		return func() { cancel(); synctest.Wait() }
	}
	stop := start()
	for step := range strings.FieldsSeq(steps) {
		switch d, err := time.ParseDuration(step); {
		case err == nil:
			<-time.After(d)
			synctest.Wait()
		case step == "restart":
			stop()
			stop = start()
		case step == "untie":
			m.wants = ""
		case strings.Contains(step, "activ"):
			m.broker = step
		default:
			m.sidecar = step
		}
	}
	stop()
	return strings.Join(m.actions, ", ")
}

func TestKafkasDefaultReplicaLagIsSafe(t *testing.T) {
	if MinReplicaLag > 30*time.Second {
		t.Errorf("a broker may run for %s without its sidecar", MinReplicaLag)
	}
}
