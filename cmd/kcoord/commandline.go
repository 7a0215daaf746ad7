package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/suggest"
)

var versionArgument = regexp.MustCompile(`^\d[\w.-]*$`)

// parse parses a command line. Its error shows the right command, or points to the help.
func parse(parser *kong.Kong, args []string) (*kong.Context, error) {
	line := splitCommandLine(parser.Model.Node, args)
	if line.lacksCommand() && len(line.flags)+len(line.arguments) == 0 {
		parser.Exit = func(int) { os.Exit(cli.ExitUserError) }
		return parser.Parse(append(line.path, "--help"))
	}
	if slices.Equal(args, []string{"--help", "--all"}) || slices.Equal(args, []string{"-h", "--all"}) {
		args = []string{"help", "--all"}
	}
	if rewritten, ok := line.withAliasesAsArguments(); ok {
		args = rewritten
	}
	call, err := parser.Parse(args)
	if err == nil {
		return call, nil
	}
	if len(args) > 1 && (args[0] == "downgrade" || args[0] == "upgrade") && versionArgument.MatchString(args[1]) {
		return nil, usererror.Errorf("%w: write kcoord %s --to %s", err, args[0], args[1])
	}
	if err := cmp.Or(line.checkFamily(parser.Model.Node), line.checkAliasValues(), line.checkBrokerFlags(), line.checkDescribeParts(), line.checkOneGroup(), line.checkPattern()); err != nil {
		return nil, err
	}
	command := "kcoord"
	if pe := (*kong.ParseError)(nil); errors.As(err, &pe) && pe.Context.Selected() != nil {
		command += " " + pe.Context.Selected().Path()
	}
	return nil, usererror.Errorf("%w (see %s --help)", err, command)
}

// commandLine holds the words of a command line, split into the command, its flags and its arguments. Unlike kong, the code that
// splits them continues after an unknown flag.
type commandLine struct {
	command   *kong.Node
	path      []string // the words that name the command
	flags     []string // NAME or NAME=VALUE, with the dashes
	arguments []string
}

func splitCommandLine(app *kong.Node, words []string) commandLine {
	l := commandLine{command: app}
	for i := 0; i < len(words); i++ {
		word := words[i]
		child := slices.IndexFunc(l.command.Children, func(n *kong.Node) bool { return n.Name == word || slices.Contains(n.Aliases, word) })
		switch {
		case word == "--":
			l.arguments = append(l.arguments, words[i+1:]...)
			return l
		case len(word) > 1 && word[0] == '-':
			name, takesValue := l.longFlag(word)
			if takesValue && i+1 < len(words) && !flagStart.MatchString(words[i+1]) {
				i++
				word = name + "=" + words[i]
			}
			l.flags = append(l.flags, word)
		case child >= 0 && l.arguments == nil:
			l.command, l.path = l.command.Children[child], append(l.path, word)
		default:
			l.arguments = append(l.arguments, word)
		}
	}
	return l
}

// flagStart matches flags, but no negative numbers.
var flagStart = regexp.MustCompile(`^-\D`)

// longFlag returns the long form of a flag, and whether the next word is its value. It assumes that an unknown long flag takes a
// value.
func (l commandLine) longFlag(word string) (name string, takesValue bool) {
	if f := findFlag(l.command, word); f != nil {
		return "--" + f.Name, !f.IsBool()
	}
	return word, strings.HasPrefix(word, "--") && !strings.Contains(word, "=") && word != "--percent-encoded" // findFlag does not find the hidden flag --percent-encoded, which takes no value
}

func (l commandLine) lacksCommand() bool {
	return len(l.command.Children) > 0 && l.command.DefaultCmd == nil
}

// withAliasesAsArguments rewrites flags such as --group as positional arguments, and returns the new command line. The result ok
// is false if there are no such flags.
func (l commandLine) withAliasesAsArguments() (words []string, ok bool) {
	joinsPatterns := l.groupFlags() != nil && takesGroupsAsPattern(l.command)
	var flags, first, patterns []string
	for _, flag := range l.flags {
		name, value, hasValue := strings.Cut(flag, "=")
		argument, isAlias := asArgument(l.command, name, value)
		switch {
		case name == "--group" && hasValue && joinsPatterns:
			patterns = append(patterns, regexp.QuoteMeta(value))
		case name == "--pattern" && hasValue && joinsPatterns:
			patterns = append(patterns, value)
		case isAlias && hasValue:
			first = append(first, argument)
		default:
			flags = append(flags, flag)
		}
	}
	if patterns != nil {
		flags = append(flags, "--pattern="+strings.Join(patterns, "|"))
	}
	return slices.Concat(l.path, flags, []string{"--"}, first, l.arguments), first != nil || patterns != nil
}

// groupFlags returns the values of the flags --group.
func (l commandLine) groupFlags() (ids []string) {
	for _, flag := range l.flags {
		if id, ok := strings.CutPrefix(flag, "--group="); ok {
			ids = append(ids, id)
		}
	}
	return ids
}

// checkOneGroup fails if `offsets undo` or `offsets restore` has several --group flags. Some other commands join such flags into
// one --pattern, but here that would change the meaning: `offsets undo --pattern` reverses a single earlier command, whereas
// `offsets undo --group` reverses the latest change of that group.
func (l commandLine) checkOneGroup() error {
	ids := l.groupFlags()
	if len(ids) < 2 || l.command.Path() != "offsets undo" && l.command.Path() != "offsets restore" {
		return nil
	}
	for i, id := range ids {
		ids[i] = regexp.QuoteMeta(id)
	}
	return usererror.Errorf("%s takes one group: run it for each, or make one plan with `%s`", l.command.Path(), shell.Command("--pattern %s", strings.Join(ids, "|")))
}

// checkPattern fails if --pattern is passed to a command that works on a single group or transactional id.
func (l commandLine) checkPattern() error {
	hasPattern := slices.ContainsFunc(l.flags, func(flag string) bool { return strings.HasPrefix(flag, "--pattern=") })
	if !hasPattern || len(l.command.Positional) == 0 || findFlag(l.command, "--pattern") != nil {
		return nil
	}
	listing, ok := map[string]string{"group": "groups list", "id": "txns list"}[l.command.Positional[0].Name]
	if !ok {
		return nil
	}
	return usererror.Errorf("%s takes one name, and no --pattern: find the names with kcoord %s --pattern, and run it for each", l.command.Path(), listing)
}

// checkAliasValues fails if a flag such as --group lacks its value. Without this check, kong would report an unknown flag.
func (l commandLine) checkAliasValues() error {
	for _, flag := range l.flags {
		if _, ok := asArgument(l.command, flag, ""); ok {
			return usererror.Errorf("%s needs a value: write %[1]s=NAME", flag)
		}
	}
	return nil
}

func (l commandLine) checkDescribeParts() error {
	for _, flag := range l.flags {
		name, _, _ := strings.Cut(flag, "=")
		if l.command.Path() == "groups describe" && slices.Contains(describeParts, name) {
			return usererror.Errorf("groups describe always shows the state, members and offsets: leave out %s, and add -o wide for more columns", name)
		}
	}
	return nil
}

// checkFamily returns an error with a suggestion if an unknown command resembles a command under another parent command. kong
// itself suggests only commands under the same parent.
func (l commandLine) checkFamily(app *kong.Node) error {
	if !l.lacksCommand() {
		return nil
	}
	for _, flag := range l.flags {
		name, _, _ := strings.Cut(flag, "=")
		if command, has := commandFlags[name]; has {
			return usererror.Errorf("unknown flag %s, did you mean %q?", name, "kcoord "+command)
		}
	}
	for _, c := range l.command.Children { // suggest a subcommand for a flag of the same name, such as --list in Kafka's tools
		if slices.ContainsFunc(l.flags, func(flag string) bool { return flag == "--"+c.Name && findFlag(l.command, flag) == nil }) {
			return usererror.Errorf("unknown flag --%s, did you mean %q?", c.Name, "kcoord "+c.Path())
		}
	}
	if len(l.arguments) == 0 {
		return nil
	}
	elsewhere := map[string][]string{}
	for _, c := range app.Leaves(true) {
		elsewhere[c.Name] = append(elsewhere[c.Name], strconv.Quote("kcoord "+c.Path()))
	}
	delete(elsewhere, "") // helpOptions erases the names of default subcommands
	for _, c := range l.command.Children {
		elsewhere[c.Name] = nil
	}
	meant := elsewhere[suggest.Nearest(l.arguments[0], maps.Keys(elsewhere))]
	if meant == nil {
		return nil
	}
	return usererror.Errorf("unexpected argument %s, did you mean %s?", l.arguments[0], strings.Join(meant, " or "))
}

// checkBrokerFlags fails if the user has passed --bootstrap-server or --command-config, as for Kafka's tools, to a command that
// does not take them.
func (l commandLine) checkBrokerFlags() error {
	hasClientFile := slices.ContainsFunc(l.flags, func(flag string) bool { return strings.HasPrefix(flag, "--command-config") })
	if l.command.Path() == "serve" && hasClientFile {
		return usererror.Errorf("kcoord serve has no --command-config: set the file's keys as upstream.* settings, such as upstream.security.protocol")
	}
	if !callsAPI(l.command) || findFlag(l.command, "--bootstrap-server") != nil {
		return nil
	}
	var names []string
	var values []any
	for _, flag := range l.flags {
		name, value, _ := strings.Cut(flag, "=")
		if name == "--bootstrap-server" || name == "--command-config" {
			names, values = append(names, name), append(values, value)
		}
	}
	if names == nil {
		return nil
	}
	problem := fmt.Sprintf("%s asks a running kcoord at --admin, not a broker: leave out %s", l.command.Path(), strings.Join(names, " and "))
	if !worksAtWatch(l.command) {
		return usererror.Errorf("%s", problem)
	}
	watch := shell.Command("kcoord watch "+strings.Join(names, " %s ")+" %s --data kcoord-data", values...)
	return usererror.Errorf("%s; if no kcoord runs yet, start `%s`", problem, watch)
}

// callsAPI reports whether a command calls the admin API of a running kcoord.
func callsAPI(command *kong.Node) bool { return findFlag(command, "--tls-ca") != nil }

// worksAtWatch reports whether a command that calls the admin API is useful with kcoord watch, which runs no coordinator.
func worksAtWatch(command *kong.Node) bool {
	switch family, name, _ := strings.Cut(command.Path(), " "); family {
	case "groups":
		return !slices.Contains([]string{"take", "give-back", "resume-mirror", "quarantined", "member-check", "cure"}, name)
	case "txns":
		return name == "list" || name == "find-hanging"
	default:
		return family == "offsets" || family == "status" || family == "wait"
	}
}
