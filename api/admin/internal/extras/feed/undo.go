package feed

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/shell"
)

var undoneKinds = []history.Kind{history.Reset, history.Rewind, history.OffsetsDeleted, history.GroupDeleted}

// canUndo reports whether one kcoord offsets undo command can reverse the events of a series in all its groups. That is
// impossible if the groups keep repeating the event, because then there is no single change to reverse.
func (s series) canUndo(latest *history.Event) bool {
	return latest.Standing == history.Fact && slices.Contains(undoneKinds, latest.Kind) && latest.Origin().IsReversibleForMany() &&
		!latest.Sender().IsMember() && s.latest().count <= maxRepeats
}

// UndoCommand returns the command that undoes the entry's change in all affected groups. It returns "" if the entry has only one
// group, or if one command cannot undo the change. The argument pattern is the group pattern of the query that listed the entry.
func (e *Entry) UndoCommand(pattern string) string {
	if !e.canUndo {
		return ""
	}
	command, first := "kcoord offsets undo --all-groups", inspect.FormatEventTime(time.UnixMilli(e.First))
	if pattern != "" {
		command = shell.Command("kcoord offsets undo --pattern %s", pattern)
	}
	if e.isOneCommand {
		return command + " --event " + first
	}
	return command + " --since " + first + " --until " + inspect.FormatEventTime(e.Latest.At)
}
