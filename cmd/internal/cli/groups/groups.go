// Package groups implements kcoord groups, which lists, describes, watches, moves, deletes and restores groups.
package groups

import (
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/moves"
	"github.com/kcoord/kcoord/cmd/internal/extras/history"
)

// Command is kcoord groups.
type Command struct {
	cli.AdminFlags

	List         listCommand          `cmd:"" help:"List groups with their members, lag and owner. Groups that need attention come first, and the others are sorted by lag."`
	Describe     describeCommand      `cmd:"" help:"Show groups with their members, offsets and lag. During a rebalance, also show which members delay it."`
	Watch        watchCommand         `cmd:"" help:"Show each rebalance of a group: its cause, its duration and what it changed."`
	History      history.Group        `cmd:"" help:"Show a group's rebalances, resets, deletions and moves."`
	Events       history.Events       `cmd:"" help:"Show the events of all groups, by default those of the last day."`
	MemberCheck  memberCheckCommand   `cmd:"" help:"List the groups whose transactional commits name no group member. Also show whether kcoord refuses these commits."`
	Cure         cureCommand          `cmd:"" help:"Make a group accept commits again after kcoord refused those that name no member. Stop its application first."`
	Dismiss      dismissCommand       `cmd:"" help:"End the findings about past accidents, such as a reset by another tool. This changes no offset, and an undo remains possible."`
	Take         moves.Take           `cmd:"" help:"Move groups from the broker to kcoord, while their consumers run."`
	GiveBack     moves.GiveBack       `cmd:"" help:"Move groups from kcoord to the broker, while their consumers run."`
	ResumeMirror resumeCommand        `cmd:"" help:"Resume copying a group's offsets to the broker. This overwrites the offsets that another client has committed there."`
	Delete       deleteCommand        `cmd:"" help:"Delete groups without members, and their offsets."`
	Deleted      history.Deleted      `cmd:"" help:"List the groups that were deleted or have expired."`
	Restore      history.RestoreGroup `cmd:"" help:"Restore the offsets of a group that was deleted or has expired."`
	Quarantined  quarantinedCommand   `cmd:"" help:"List groups with records that cannot be read."`
}
