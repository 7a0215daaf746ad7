package setup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/properties"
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
	lines := p.ownFile(moveFile, "\n\n# kcoord has the broker's ports. These lines override those above.\n"+moveText(p.lines))
	installed, _ := readIfExists(lines.path) // install reports an error
	p.movesAnew = p.movesAnew || !slices.Equal(p.lines, p.record.Lines) || installed == nil
	if p.movesAnew && p.service.isActive() {
		p.command("Restart kcoord, because its listeners have changed.", nil, seeJournal, []string{"systemctl", "restart", kcoordUnit})
	}
	p.install(lines)
	if p.movesAnew && slices.Contains(p.kept, lines.path) {
		return usererror.Errorf("%s was edited, and the broker's listeners have changed: remove that file, and run kcoord init again", lines.path)
	}
	// This step comes last, because it allows the broker to start with these listeners.
	if listeners := listenersIn(p.broker.file); p.movesAnew || !maps.Equal(listeners, p.record.Listeners) {
		p.steps = append(p.steps, step{"", func(context.Context, io.Writer) error {
			p.record.Lines, p.record.Listeners = p.lines, listeners
			return p.record.write(p.paths)
		}})
	}
	steps := len(p.steps)
	text := fmt.Sprintf(moveDropIn, lines.path, inQuotes(p.machine.program), p.paths.movedCopy, inQuotes(p.options.Properties))
	p.install(file{filepath.Join(p.paths.units, p.brokers["Id"]+".d", "kcoord-move.conf"), []byte(text), -1, -1, 0o644})
	if len(p.steps) > steps || p.brokers["NeedDaemonReload"] == "yes" {
		p.command("", nil, "correct that", daemonReload)
	}
	return nil
}

// listenerKeys are the settings that decide which ports kcoord takes, and which protocols it speaks there. If the broker started with
// other values, kcoord could admit clients without the login that the broker demands.
var listenerKeys = slices.Concat(config.ListenerKeys, []string{
	"inter.broker.listener.name", "security.inter.broker.protocol", "controller.listener.names", "control.plane.listener.name",
})

func listenersIn(file *config.PropertiesFile) map[string]string {
	values := map[string]string{}
	for _, key := range listenerKeys {
		values[key] = ""
		if i := slices.IndexFunc(file.Entries, func(e properties.Entry) bool { return e.Key == key }); i >= 0 {
			values[key] = withoutSpaces(file.Entries[i].Value)
		}
	}
	return values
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
	now := listenersIn(file)
	for _, key := range listenerKeys {
		if before, isKnown := r.Listeners[key]; isKnown && before != now[key] {
			changedKey = cmp.Or(changedKey, key)
		}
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
	if err := writeCopy(ctx, m, r, at); err != nil || r.MustMove {
		return err
	}
	r.MustMove = true
	return r.write(at)
}

// writeCopy writes the broker's file, followed by the lines of its move. After a failure, systemd deletes the copy.
func writeCopy(ctx context.Context, m Machine, r record, at paths) error {
	u, err := m.brokerUnit(ctx, r.Unit)
	if err != nil {
		return err
	}
	if err := refuseOverrides(u["ExecStart"], r.Lines, r.Properties); err != nil {
		return err
	}
	owner, err := m.userOf(ctx, u)
	if err != nil {
		return err
	}
	// Read the file only once, and as the broker's user. That user may be able to replace it with a link to a secret of root.
	original, err := m.run(ctx, owner, nil, "cat", "--", r.Properties)
	if err != nil {
		return err
	}
	moved := file{at.movedCopy, []byte(original), -1, -1, 0o400}
	if err := moved.write(); err != nil {
		return err
	}
	parsed, err := config.OpenProperties(moved.path, nil)
	if err != nil {
		return usererror.Errorf("in the copy of %s: %w", r.Properties, err)
	}
	if _, key := r.restore(parsed); key != "" {
		return usererror.Errorf("%s in %s has changed, so kcoord's listeners no longer match the broker's: run sudo kcoord init, and start the broker again", key, r.Properties)
	}
	lines, err := os.ReadFile(at.own(moveFile))
	if err != nil {
		return err
	}
	moved.content, moved.uid = append(moved.content, lines...), int(owner.Uid)
	return moved.write()
}
