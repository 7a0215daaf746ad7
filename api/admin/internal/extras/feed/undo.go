package feed

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/shell"
)

var undoneKinds = []history.Kind{history.Reset, history.Rewind, history.OffsetsDeleted, history.GroupDeleted}

// canUndo reports whether a series is a change that an undo of many groups reverses. Groups that keep repeating an event have no
// single change.
func (s series) canUndo(latest *history.Event) bool {
	return latest.Standing == history.Fact && slices.Contains(undoneKinds, latest.Kind) && latest.Origin().IsReversibleForMany() &&
		!latest.Sender().IsMember() && s.latest().count <= maxRepeats
}

// UndoCommand returns the command that reverses an entry of many groups, or "". The pattern is that of the entry's list.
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
