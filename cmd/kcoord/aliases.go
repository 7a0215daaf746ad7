package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// flagAlias is a flag that users know from other tools, such as Kafka's.
type flagAlias struct {
	name        string
	flags       []string // kcoord's flags that the alias stands for
	placeholder string   // if set, the alias applies only to flags whose placeholder contains this text
	command     string   // if set, the alias applies only to this command
	argument    string   // if a command's first positional argument has this name, the alias stands for that argument
	patternsOf  []string // under these parent commands, the alias also stands for a pattern argument; the pattern then matches exactly the alias's value
}

var flagAliases = []flagAlias{
	{name: "bootstrap-server", flags: []string{"upstream", "source", "from", "to"}, placeholder: "HOST:PORT"},
	{name: "upstream", flags: []string{"source", "from", "to"}, placeholder: "HOST:PORT"},
	{name: "y", flags: []string{"yes"}},
	{name: "execute", flags: []string{"yes"}},
	{name: "all-groups", flags: []string{"all"}, command: "groups describe"},
	{name: "group", argument: "group", patternsOf: []string{"groups", "offsets"}},
	{name: "pattern", argument: "pattern"},
	{name: "transactional-id", argument: "id", patternsOf: []string{"txns"}},
}

// addAliases gives the flags of all commands their aliases, and names them in the help.
func addAliases(k *kong.Kong) error {
	for _, command := range k.Model.Leaves(false) {
		for _, a := range flagAliases {
			a.addTo(command)
		}
	}
	return nil
}

func (a flagAlias) addTo(command *kong.Node) {
	if a.command != "" && a.command != command.Path() {
		return
	}
	help := " Alias: --" + a.name + "."
	for _, f := range command.Flags {
		switch {
		case !slices.Contains(a.flags, f.Name) || !strings.Contains(f.PlaceHolder, a.placeholder):
		case len(a.name) == 1:
			f.Short = rune(a.name[0])
		default:
			f.Aliases = append(f.Aliases, a.name)
			f.Help += help
		}
	}
	if len(command.Positional) > 0 && command.Positional[0].Name == a.argument {
		command.Positional[0].Help += help
	}
}

// asArgument converts a flag of another tool and its value to the positional argument that kcoord's command takes instead. ok is
// false if the flag is no such alias.
func asArgument(command *kong.Node, flag, value string) (argument string, ok bool) {
	if len(command.Positional) == 0 || findFlag(command, flag) != nil {
		return "", false
	}
	first := command.Positional[0].Name
	for _, a := range flagAliases {
		switch {
		case flag != "--"+a.name:
		case first == a.argument:
			return value, true
		case first == "pattern" && slices.Contains(a.patternsOf, command.Parent.Name):
			return regexp.QuoteMeta(value), true
		}
	}
	return "", false
}

// takesGroupsAsPattern reports whether --group stands for the flag --pattern in a command.
func takesGroupsAsPattern(command *kong.Node) bool {
	return strings.HasPrefix(command.Path(), "groups ") && len(command.Positional) == 0 &&
		findFlag(command, "--pattern") != nil && findFlag(command, "--group") == nil
}

// describeParts are the flags with which kafka-consumer-groups selects a part of a description.
var describeParts = []string{"--members", "--offsets", "--state", "--verbose"}

// commandFlags maps flags of kafka-consumer-groups to the kcoord commands that do the same under another name.
var commandFlags = map[string]string{"--reset-offsets": "offsets reset", "--delete-offsets": "offsets delete"}
