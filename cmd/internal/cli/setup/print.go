package setup

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Print shows the settings that kcoord init has derived, and the steps that it will take.
func (p *Plan) Print(w io.Writer) error {
	role := "a voter"
	if !p.node.isVoter() {
		role = "an observer"
	}
	say(w, "This machine is %s, node %d, %s. Its broker runs as %s.", p.node.host, p.broker.id, role, p.node.brokerUser)
	if p.node.joined != nil && !p.isFormatted {
		say(w, "It joins the quorum that runs on the other machines.")
	}
	fmt.Fprintln(w)
	listeners := table.New("LISTENER", "CLIENTS-CONNECT-TO", "PROTOCOL", "BROKER-MOVES-TO", "PROTOCOL")
	for _, l := range p.broker.clients {
		listeners.Row(l.name, l.advertised.String(), string(l.protocol), l.loopback.String(), string(l.hop()))
	}
	if err := listeners.Print(w, table.Style{}); err != nil {
		return err
	}
	fmt.Fprintln(w)
	for _, e := range p.broker.listeners {
		if !slices.ContainsFunc(p.broker.clients, func(l listener) bool { return l.name == e.name }) {
			say(w, "%s stays with the broker, so keep clients away from port %d.", e.name, e.Port)
		}
	}
	if !slices.Contains(p.kept, p.paths.own(settingsFile)) {
		p.printSettings(w)
	}
	for _, path := range p.kept {
		if path == p.paths.own(settingsFile) { // do not suggest removal: with init's settings, the brokers would coordinate new groups again
			say(w, "Keeping %s, because someone has edited it.", path)
		} else {
			say(w, "Keeping %s, because someone has edited it. To get init's version, remove it.", path)
		}
	}
	if p.IsEmpty() {
		say(w, "Nothing needs to change.")
		return nil
	}
	fmt.Fprintln(w, "\nThe plan, which does not restart the broker:")
	for _, s := range p.steps {
		if s.text != "" {
			say(w, "  %s", s.text)
		}
	}
	_, err := fmt.Fprintln(w)
	return err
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

// PrintNextSteps shows the lines for server.properties that move the broker to loopback, and those that move it back.
func (p *Plan) PrintNextSteps(w io.Writer) {
	wait := "kcoord wait"
	if p.node.admin != adminPort {
		wait += fmt.Sprintf(" --admin 127.0.0.1:%d", p.node.admin)
	}
	state, when := "kcoord runs. If it stays unavailable, its guard stops the broker.", "When kcoord runs on all machines, move one broker at a time."
	caution := "Before the first move, `" + wait + "` must succeed. Without a quorum, transactions stall."
	if p.node.joined != nil {
		when, caution = "If the other brokers have moved, move this one now.", "Without these lines, the broker's clients bypass kcoord."
	}
	if p.awaitsMove() {
		state = "kcoord is set up, and will start with the broker."
	}
	fmt.Fprintln(w, "\n"+state)
	if p.service.isActive() && slices.Contains(p.changed, p.paths.own(settingsFile)) {
		say(w, "It still has its old settings: run `kcoord config reload`, which says whether it needs a restart.")
	}
	ways := []struct{ title, lines, file, first string }{
		{when + " Its new lines are:", moveText(p.record.Lines), moveFile, caution},
		{"To undo the move, use these lines:", backText(p.record.Lines), backFile,
			"First give all groups and transactional ids back to the brokers, and turn their verification on:\n" + manual + "start/production.md#6-remove-kcoord"},
	}
	if p.hasMoved {
		ways = ways[1:]
	}
	for _, way := range ways {
		fmt.Fprintf(w, "\n%s\n\n", way.title)
		for line := range strings.Lines(way.lines) {
			fmt.Fprint(w, "  ", line)
		}
		fmt.Fprintf(w, "\n%s\nThe last line of a key counts, so you can then append the lines:\n\n", way.first)
		fmt.Fprintln(w, " ", shell.Command("sudo cat %s | sudo tee -a %s", p.paths.own(way.file), p.broker.file.Name))
		fmt.Fprintln(w, " ", shell.Command("sudo systemctl restart %s", p.brokers["Id"]))
		fmt.Fprintln(w, " ", wait)
	}
	if p.node.admin != adminPort {
		fmt.Fprintf(w, "\nAfter your next login, kcoord's commands find port %d in %s, and need no --admin.\n", p.node.admin, p.paths.own(settingsFile))
	}
}

// say prints a line whose values cannot control the terminal.
func say(w io.Writer, format string, args ...any) {
	fmt.Fprintln(w, table.Plain(fmt.Sprintf(format, args...)))
}
