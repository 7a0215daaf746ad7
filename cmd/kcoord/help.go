package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// description begins kcoord --help and README.md.
const description = "kcoord is a group and transaction coordinator for Apache Kafka that runs apart from the broker."

// helpSections order the commands in kcoord --help. A family such as "txns" stands for its commands that no earlier
// section names.
var helpSections = []struct {
	title    string
	commands []string
}{
	{"First look:", []string{"status"}},
	{"Run kcoord:", []string{"demo", "dev", "serve", "watch", "check", "config", "token"}},
	{"Everyday commands:", []string{
		"groups list", "groups describe", "groups watch", "groups history",
		"offsets list", "offsets reset", "offsets history", "offsets undo", "offsets restore",
	}},
	{"Move in and out:", []string{
		"place-topics", "groups member-check", "groups take", "groups give-back", "groups resume-mirror",
		"txns take", "txns give-back", "offsets import", "offsets export",
	}},
	{"More on groups, offsets and clients:", []string{"groups", "offsets", "clients"}},
	{"Transactions:", []string{"txns"}},
	{"Backups and quorums:", []string{"backup", "quorum", "storage"}},
	{"Upgrades and downgrades:", []string{"upgrade", "downgrade", "versions"}},
	{"Kafka's files and records:", []string{"log", "record"}},
	{"Other commands:", []string{"help", "version", "completion"}},
}

// sectionedCommands returns all commands in the order of helpSections. kong lists those without a section first.
func sectionedCommands(app *kong.Node) (sorted []*kong.Node) {
	commands := app.Leaves(true)
	for _, section := range helpSections {
		for _, name := range section.commands {
			for _, c := range commands {
				if c.Group == nil && strings.HasPrefix(c.Path()+" ", name+" ") {
					c.Group, sorted = &kong.Group{Key: section.title, Title: section.title}, append(sorted, c)
				}
			}
		}
	}
	return append(sorted, slices.DeleteFunc(commands, func(c *kong.Node) bool { return c.Group != nil })...)
}

// helpOptions print the help in sections. They also let a command like "kcoord downgrade" have flags and subcommands.
// kong needs a default subcommand for that. Its name is removed, so that help and errors show only "kcoord downgrade
// --to=VERSION".
var helpOptions = []kong.Option{
	kong.ConfigureHelp(kong.HelpOptions{Compact: true}),
	kong.PostBuild(func(k *kong.Kong) error {
		for _, command := range k.Model.Children {
			if command.DefaultCmd != nil {
				command.DefaultCmd.Name = ""
			}
		}
		return nil
	}),
	kong.Help(func(options kong.HelpOptions, ctx *kong.Context) error {
		switch selected := ctx.Selected(); {
		case selected == nil: // the process exits after the help, so the model may change
			fmt.Fprintf(ctx.Stdout, "%s\n\n", description)
			ctx.Model.Children = sectionedCommands(ctx.Model.Node)
		case selected.DefaultCmd != nil:
			ctx.Path = append(ctx.Path, &kong.Path{Parent: selected, Command: selected.DefaultCmd})
		}
		return kong.DefaultHelpPrinter(options, ctx)
	}),
}

type helpCommand struct {
	Command []string `arg:"" optional:"" help:"A command, for example: offsets reset."`
}

// Run prints the same text as the command's flag --help.
func (h helpCommand) Run(parser *kong.Kong) error {
	_, err := parse(parser, append(h.Command, "--help"))
	return err
}
