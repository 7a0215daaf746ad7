// Package groups implements kcoord groups, which lists, describes, watches and deletes groups.
package groups

import "github.com/kcoord/kcoord/cmd/internal/cli"

// Command is kcoord groups.
type Command struct {
	cli.AdminFlags

	List        listCommand        `cmd:"" help:"List groups with their members and lag. Groups with the highest lag come first."`
	Describe    describeCommand    `cmd:"" help:"Show groups with their members, offsets and lag, and the members that hold up a rebalance."`
	Watch       watchCommand       `cmd:"" help:"Show each rebalance of a group: its cause, its duration and what it changed."`
	Delete      deleteCommand      `cmd:"" help:"Delete groups without members, and their offsets."`
	Quarantined quarantinedCommand `cmd:"" help:"List groups with records that cannot be read."`
}
