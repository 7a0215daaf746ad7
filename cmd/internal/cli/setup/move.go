package setup

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// The move leaves server.properties alone, because a tool may manage that file. Before each start of the broker, BeforeBroker writes a
// copy with the lines of the move. systemd mounts the copy over the original, for the broker only. Unlike --override, this needs no
// copy of the unit's ExecStart=, and works with scripts that drop their arguments.

// moveDropIn runs its command in systemd's mount namespace, because the mount would hide the original file from that command too.
// The copy exists only while the broker runs, so the unit's own ExecStartPre= can still write the original.
const moveDropIn = `# kcoord init wrote this file. The broker starts with a copy of its settings that ends with the lines of %s.
[Service]
ExecStartPre=+nsenter --target 1 --mount "%s" init --before-broker
BindReadOnlyPaths=-%[3]s:"%[4]s"
ExecStopPost=+rm -f %[3]s
`

// inQuotes escapes a text for a unit.
var inQuotes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%").Replace

// planMove lets the broker's next start move it behind kcoord. It comes last, because kcoord must first run with the new listeners.
func (p *Plan) planMove(context.Context) error {
	// The text begins with a line break, because server.properties may not end with one. Two of them also end a continued line.
	lines := p.ownFile(moveFile, "\n\n# kcoord has the broker's ports. These lines override those above.\n"+moveText(p.record.Lines))
	steps := len(p.steps)
	p.install(lines)
	if p.movesAnew = len(p.steps) > steps; p.movesAnew && p.service.isActive() {
		write := p.steps[steps]
		p.steps = p.steps[:steps]
		p.command("Restart kcoord, because its listeners have changed.", nil, seeJournal, []string{"systemctl", "restart", kcoordUnit})
		p.steps = append(p.steps, write)
	}
	steps = len(p.steps)
	text := fmt.Sprintf(moveDropIn, lines.path, inQuotes(p.machine.program), p.paths.movedCopy, inQuotes(p.options.Properties))
	p.install(file{filepath.Join(p.paths.units, p.brokers["Id"]+".d", "kcoord-move.conf"), []byte(text), -1, -1, 0o644})
	if len(p.steps) > steps || p.brokers["NeedDaemonReload"] == "yes" {
		p.command("", nil, "correct that", daemonReload)
	}
	return nil
}

// restore changes the parsed file to its values from before any move. It returns the lines of a move that an operator has appended to
// the file, or nil. It also returns a key that someone has changed since kcoord init, or "".
func (r record) restore(file *config.PropertiesFile) (appended []line, changedKey string) {
	wasAppended, _ := undoMove(file, r.Appended)
	if wasAppended {
		appended = r.Appended
	}
	wasAppended, changedKey = undoMove(file, r.Lines)
	if wasAppended {
		appended = slices.Concat(appended, r.Lines)
	}
	return appended, changedKey
}

// leaderWait limits how long the broker's start waits for a leader of the quorum.
const leaderWait = 10 * time.Second

// BeforeBroker writes the settings with which the broker starts. If it fails, the broker does not start.
func BeforeBroker(ctx context.Context, m Machine, out io.Writer) error {
	at := pathsBelow(m.root)
	r, err := readRecord(at)
	if err != nil {
		return err
	} else if r.Properties == "" {
		return usererror.Errorf("%s is missing: run kcoord init, or remove kcoord's drop-ins from the broker's unit", at.own(recordFile))
	}
	if !r.MustMove { // behind a sidecar without a quorum, the broker's groups and transactions would stall
		limited, cancel := context.WithTimeout(ctx, leaderWait)
		defer cancel()
		if _, err := m.run(limited, nil, nil, m.program, "quorum", "describe", "--config", at.own(settingsFile)); err != nil {
			say(out, "The broker keeps its ports, because kcoord's quorum has no leader yet: %v", err)
			return nil
		}
	}
	moved, err := movedSettings(r, at)
	if err != nil {
		return err
	}
	u, err := m.brokerUnit(ctx, r.Unit)
	if err != nil {
		return err
	}
	owner, err := m.user(ctx, u.user())
	if err != nil {
		return err
	}
	if !r.MustMove {
		r.MustMove = true
		if err := r.write(at); err != nil {
			return err
		}
	}
	return file{at.movedCopy, moved, int(owner.Uid), -1, 0o400}.write()
}

// movedSettings returns the broker's file, followed by the lines of its move.
func movedSettings(r record, at paths) ([]byte, error) {
	parsed, err := config.OpenProperties(r.Properties, nil)
	if err != nil {
		return nil, usererror.Mark(err)
	}
	if _, key := r.restore(parsed); key != "" {
		return nil, usererror.Errorf("%s in %s has changed, so the broker would not fit its sidecar: run sudo kcoord init, and start the broker again", key, r.Properties)
	}
	original, err := os.ReadFile(r.Properties)
	if err != nil {
		return nil, err
	}
	lines, err := os.ReadFile(at.own(moveFile))
	return append(original, lines...), err
}
