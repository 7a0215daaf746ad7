// Package guard does the work of kcoord guard: it stops a broker whose sidecar stays dead, frozen or cut off, and starts that broker
// again when the sidecar has recovered. Kafka does not notice a dead sidecar, but it moves the leaders away from a broker that stops.
//
// The guard asks only systemd, which gets the sidecar's reports (see sd_notify(3)). So it needs none of kcoord's settings, which may
// be the very reason why the sidecar does not start.
package guard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/wait"
)

// The systemd units of the guard and of the sidecar.
const (
	Unit        = "kcoord-guard.service"
	SidecarUnit = "kcoord.service"
)

// CutOffStatus is the status that a sidecar gives systemd while its quorum works without it. The guard reads this text and not an
// error number, because systemd forgets that number at a daemon-reload.
const CutOffStatus = "Cut off from its quorum"

// Interval is the time between two checks.
const Interval = time.Second

// Command is kcoord guard.
type Command struct {
	Unit string `default:"kafka.service" placeholder:"NAME" help:"The broker's unit in systemd (default: ${default})."`
}

// Run guards the broker until its unit no longer wants the guard.
func (c *Command) Run(ctx context.Context) error {
	folder := os.Getenv("RUNTIME_DIRECTORY")
	if folder == "" {
		return usererror.Errorf("kcoord guard runs only in the systemd unit %s: kcoord init installs it", Unit)
	}
	log := zerolog.New(zerolog.ConsoleWriter{Out: os.Stderr, NoColor: true, PartsExclude: []string{zerolog.TimestampFieldName}})
	g := guard{broker: c.Unit, mark: filepath.Join(folder, "has-stopped-the-broker"), systemctl: systemctl, log: log}
	g.run(ctx)
	return nil
}

func systemctl(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", args...).Output()
	if exit, is := errors.AsType[*exec.ExitError](err); is {
		err = fmt.Errorf("systemctl %s: %s", args[0], strings.TrimSpace(string(exit.Stderr)))
	}
	return string(out), err
}

type guard struct {
	broker string
	// mark is a file that exists while the broker is down because of the guard. It outlasts a restart of the guard.
	mark       string
	systemctl  func(ctx context.Context, args ...string) (string, error)
	log        zerolog.Logger
	health     health
	wasRunning bool // the broker, after the previous check
}

var errUntied = errors.New("the broker's unit no longer wants the guard")

func (g *guard) run(ctx context.Context) {
	failures := g.log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute})
	if g.hasStopped() {
		g.health.silence = Patience
	}
	for {
		switch err := g.check(ctx); {
		case errors.Is(err, errUntied):
			g.log.Info().Msg(err.Error())
			return
		case err != nil && ctx.Err() == nil:
			failures.Error().Err(err).Msg("the guard has failed, and tries again")
		}
		if wait.Sleep(ctx, Interval) != nil {
			return
		}
	}
}

func (g *guard) hasStopped() bool {
	_, err := os.Stat(g.mark)
	return err == nil
}

func (g *guard) check(ctx context.Context) error {
	sidecar, broker, err := g.show(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(strings.Fields(broker["Wants"]), Unit) {
		return errUntied
	}
	isRunning := slices.Contains([]string{"active", "activating", "reloading"}, broker["ActiveState"])
	if isRunning && !g.wasRunning { // while the broker was down, no client has waited for the sidecar
		g.health.silence = 0
	}
	g.wasRunning = isRunning
	g.health.add(reportOf(sidecar))
	switch {
	case isRunning && g.health.isLost():
		g.log.Warn().Str("state", sidecar["ActiveState"]).Str("status", sidecar["StatusText"]).
			Msgf("stopping %s until its sidecar works again: see journalctl -u kcoord", g.broker)
		if err := os.WriteFile(g.mark, nil, 0o600); err != nil {
			return err
		}
		_, err := g.systemctl(ctx, "stop", "--", g.broker)
		return err
	case isRunning: // an operator may have started it, and may stop it for good later
		return g.unmark()
	case g.health.hasRecovered() && g.hasStopped():
		g.log.Info().Msgf("starting %s, because its sidecar works again", g.broker)
		if _, err := g.systemctl(ctx, "start", "--no-block", "--", g.broker); err != nil {
			return err
		}
		return g.unmark()
	}
	return nil
}

func (g *guard) unmark() error {
	if err := os.Remove(g.mark); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// show returns the properties of both units.
func (g *guard) show(ctx context.Context) (sidecar, broker map[string]string, _ error) {
	const wanted = "--property=ActiveState,Wants,MainPID,StatusText,WatchdogTimestampMonotonic"
	text, err := g.systemctl(ctx, "show", wanted, "--", SidecarUnit, g.broker)
	first, second, hasBoth := strings.Cut(text, "\n\n")
	if err == nil && !hasBoth {
		err = fmt.Errorf("systemctl show has printed %q", text)
	}
	return Properties(first), Properties(second), err
}

// Properties parses the output of systemctl show for one unit.
func Properties(text string) map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		all[key] = value
	}
	return all
}

func reportOf(sidecar map[string]string) report {
	micros, _ := strconv.ParseInt(sidecar["WatchdogTimestampMonotonic"], 10, 64) // 0 before the first report
	isActive := sidecar["ActiveState"] == "active" || sidecar["ActiveState"] == "reloading"
	isCutOff := isActive && sidecar["StatusText"] == CutOffStatus
	return report{isActive: isActive, isCutOff: isCutOff, process: sidecar["MainPID"], aliveAt: time.Duration(micros) * time.Microsecond}
}
