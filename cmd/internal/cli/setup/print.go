package setup

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Print shows the settings that kcoord init has derived, and the steps that it will take.
func (p *Plan) Print(w io.Writer) {
	role := "a voter"
	if !p.node.isVoter() {
		role = "an observer"
	}
	say(w, "This machine is %s, node %d, %s. Its broker runs as %s.", p.node.host, p.broker.id, role, p.node.brokerUser)
	if p.node.joined != nil && !p.isFormatted {
		say(w, "It joins the quorum that runs on the other machines.")
	}
	say(w, "kcoord takes the ports of %s.", join(p.broker.taken, ", ", func(l listener) string {
		return fmt.Sprintf("%s (%s, %s)", l.name, l.advertised, l.protocol)
	}))
	if !slices.Contains(p.kept, p.paths.own(settingsFile)) {
		p.printSettings(w)
	}
	for _, path := range p.kept {
		switch {
		case slices.Contains(p.changed, path):
			say(w, "%s keeps your edits, and gets the listeners that it lacks.", path)
		case path == p.paths.own(settingsFile): // do not suggest removal, which would lose the operator's settings
			say(w, "Keeping %s, because someone has edited it.", path)
		default:
			say(w, "Keeping %s, because someone has edited it. To get init's version, remove it.", path)
		}
	}
	if p.IsEmpty() {
		say(w, "Nothing needs to change.")
		return
	}
	fmt.Fprintln(w, "The plan, which does not restart the broker:")
	others := slices.Clone(p.changed)
	for _, folder := range []string{p.paths.etc, p.paths.units, filepath.Dir(p.broker.file.Name)} {
		var names []string
		others = slices.DeleteFunc(others, func(path string) bool {
			name, isBelow := strings.CutPrefix(path, strings.TrimSuffix(folder, "/")+"/")
			if isBelow {
				names = append(names, name)
			}
			return isBelow
		})
		if names != nil {
			say(w, "  Write to %s: %s.", folder, strings.Join(names, ", "))
		}
	}
	for _, s := range p.steps {
		if s.text != "" {
			say(w, "  %s", s.text)
		}
	}
}

func (p *Plan) printSettings(w io.Writer) {
	switch l := p.broker.account(); {
	case l.mechanism != "":
		say(w, "kcoord logs in at %s as %s, with %s.", l.name, p.node.account, l.mechanism)
	case l.clientAuth != "":
		say(w, "kcoord logs in at %s with its certificate.", l.name)
	default:
		say(w, "kcoord connects to %s without a login.", l.name)
	}
	say(w, "The other machines need port %d, and Prometheus needs port %d.", p.node.quorum, p.node.http)
	if p.node.quorum != quorumPort && p.record.QuorumPort == 0 {
		say(w, "If another machine chooses a different port than %d, give all of them --quorum-port.", p.node.quorum)
	}
}

// PrintNextSteps shows how to move the broker behind kcoord.
func (p *Plan) PrintNextSteps(w io.Writer) {
	if p.service.isActive() && !p.movesAnew && slices.Contains(p.changed, p.paths.own(settingsFile)) {
		say(w, "kcoord still has its old settings: run `kcoord config reload`, which says whether it needs a restart.")
	}
	wait := "kcoord wait"
	if p.node.admin != adminPort { // a shell that was opened before kcoord init cannot read the installed settings
		wait += fmt.Sprintf(" --admin 127.0.0.1:%d", p.node.admin)
	}
	switch {
	case !p.brokers.isActive():
		say(w, "kcoord runs. When it runs on all machines, start the broker, and check the settings:")
		say(w, "  %s", shell.Command("sudo systemctl start %s", p.brokers["Id"]))
		say(w, "  %s", wait)
		say(w, "  %s", shell.Command("sudo -u kcoord kcoord check --config %s", p.paths.own(settingsFile)))
	case p.movesAnew || !p.record.MustMove:
		say(w, "kcoord runs. When it runs on all machines, restart one broker at a time:")
		say(w, "  %s", shell.Command("sudo systemctl restart %s", p.brokers["Id"]))
		say(w, "  %s", wait)
	}
}

// say prints a line whose values cannot control the terminal.
func say(w io.Writer, format string, args ...any) {
	fmt.Fprintln(w, table.Plain(fmt.Sprintf(format, args...)))
}
