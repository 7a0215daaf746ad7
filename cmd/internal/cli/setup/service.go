package setup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/kcoord/kcoord/cmd/internal/cli/guard"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

var daemonReload = []string{"systemctl", "daemon-reload"}

// planService starts kcoord and the guard of its broker.
func (p *Plan) planService(ctx context.Context) error {
	if p.brokers.isActive() && (p.steps != nil || !p.isFormatted || !p.service.isActive()) { // kcoord check needs a running broker
		p.steps = append(p.steps, step{"Check the settings, the account and the brokers.", p.check})
		if p.isFormatted && p.replaced != nil {
			p.steps[len(p.steps)-1].restoreOnFailure(p.replaced)
		}
	}
	if !p.isFormatted {
		text, voters := "Format "+p.paths.data+".", "--auto"
		if p.node.joined != nil || !p.node.isVoter() {
			voters = "--no-initial-controllers"
		} else if p.node.host == p.node.hosts[0] && len(p.node.hosts) > 1 {
			text += " This waits until kcoord init has finished on " + strings.Join(p.node.voters()[1:], ", ") + "."
		}
		p.command(text, p.kcoord, "correct that", []string{p.machine.program, "storage", "format", "--config", p.paths.own(settingsFile), "--cluster-id=" + p.options.ClusterID, voters})
	}
	if slices.Contains(strings.Fields(p.brokers["BindsTo"]), kcoordUnit) && p.brokers["UnitFileState"] == "disabled" {
		p.command("Enable "+p.brokers["Id"]+", because kcoord no longer starts it at boot.", nil, "correct that", []string{"systemctl", "enable", p.brokers["Id"]})
	}
	before := len(p.changed)
	p.installUnits(kcoordUnit + ".d/*") // must come before kcoord's start, because systemd reads the drop-ins then
	if p.service["UnitFileState"] != "enabled" || !p.service.isActive() {
		p.command("Enable and start kcoord.", nil, seeJournal, daemonReload, []string{"systemctl", "enable", "--now", kcoordUnit})
	}
	// Check that kcoord is still running before the guard starts. Otherwise the guard would stop the broker.
	isTied := slices.Contains(strings.Fields(p.brokers["Wants"]), guard.Unit)
	if !isTied {
		p.command("", nil, seeJournal, []string{"systemctl", "is-active", kcoordUnit})
	}
	p.installUnits(guard.Unit)
	p.installUnits(packagedUnit + ".d/*")
	dropIn := filepath.Join(p.paths.units, p.brokers["Id"]+".d", "kcoord.conf")
	if text, _ := readIfExists(dropIn); slices.Contains(p.kept, dropIn) && !bytes.Contains(text, []byte(guard.Unit)) { // install has reported a read error
		return usererror.Errorf("%s was edited, and does not start %s: move your own lines to another drop-in, remove this file, and run kcoord init again", dropIn, guard.Unit)
	}
	running, err := p.machine.unit(ctx, guard.Unit)
	if !isTied || len(p.changed) > before || !running.isActive() {
		p.command("Start the guard, which stops "+p.brokers["Id"]+" if kcoord stays unavailable.", nil, "correct that", daemonReload, []string{"systemctl", "restart", guard.Unit})
	}
	return err
}

const seeJournal = "see `journalctl -u kcoord`"

// check runs kcoord check, and shows its warnings and failures.
func (p *Plan) check(ctx context.Context, out io.Writer) error {
	text, err := p.machine.run(ctx, p.kcoord, nil, p.machine.program, "check", "--config", p.paths.own(settingsFile), "-o", "json")
	var report struct {
		Findings []struct{ Level, Text, Settings, Command string }
	}
	_ = json.Unmarshal([]byte(text), &report) // without a report, err has the reason
	var hasOwnFailure, hasOldFailure bool
	for _, f := range report.Findings {
		switch {
		case f.Level == "OK":
			continue
		case f.Level == "FAIL" && strings.HasPrefix(f.Text, health.FromRunning): // that kcoord has the old files, which this run may correct
			f.Level, hasOldFailure = "WARN", true
		case f.Level == "FAIL":
			hasOwnFailure = true
		}
		say(out, "%s: %s", f.Level, f.Text)
		for line := range strings.Lines(f.Settings + f.Command) {
			say(out, "  %s", strings.TrimSuffix(line, "\n"))
		}
	}
	if err != nil && (hasOwnFailure || !hasOldFailure) {
		return fmt.Errorf("%w: correct what has failed (`kcoord rights` prints the commands for all rights), and run kcoord init again", err)
	}
	return nil
}

// restoreOnFailure makes a step write the earlier files back if it fails. Otherwise a node that was working could restart with
// the files that caused the failure.
func (s *step) restoreOnFailure(files []file) {
	run := s.run
	s.run = func(ctx context.Context, out io.Writer) error {
		failure := run(ctx, out)
		if failure == nil {
			return nil
		}
		for _, f := range files {
			if err := f.write(); err != nil {
				return fmt.Errorf("%w; the earlier %s could not be restored: %w", failure, f.path, err)
			}
		}
		return fmt.Errorf("%w; the earlier files are back in place", failure)
	}
}

// command adds a step that runs commands as the given user, or as root if that is nil. The step does not show the messages of
// commands that run as root.
func (p *Plan) command(text string, as *syscall.Credential, advice string, commands ...[]string) {
	p.steps = append(p.steps, step{text, func(ctx context.Context, out io.Writer) error {
		if as == nil {
			out = nil
		}
		for _, command := range commands {
			if _, err := p.machine.run(ctx, as, out, command...); err != nil {
				return fmt.Errorf("%w: %s, and run kcoord init again", err, advice)
			}
		}
		return nil
	}})
}

// packagedUnit is the name by which the packaged drop-in files refer to the broker's systemd unit.
const packagedUnit = "kafka.service"

// installUnits installs the packaged files for systemd that match a pattern.
func (p *Plan) installUnits(pattern string) {
	rename := strings.NewReplacer(packagedUnit, p.brokers["Id"]).Replace
	folder := os.DirFS(p.paths.dropIns)
	names, _ := fs.Glob(folder, pattern) // the patterns are valid
	if len(names) == 0 {
		p.err = cmp.Or(p.err, usererror.Errorf("%s has no %s: install kcoord's deb or rpm again", p.paths.dropIns, pattern))
	}
	for _, name := range names {
		text, err := fs.ReadFile(folder, name)
		p.err = cmp.Or(p.err, err)
		p.install(file{filepath.Join(p.paths.units, rename(name)), []byte(rename(string(text))), -1, -1, 0o644})
	}
}
