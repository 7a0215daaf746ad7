// Package audit logs what operators change, who changes it, and how to undo the change.
package audit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// Caller is the client that asked for a change. Principal is always verified. User is verified only if the kernel has identified
// the client's user, and that user is neither root nor the user that runs kcoord. Otherwise User may be a name that the client
// has sent.
type Caller struct {
	Address   string // host:port
	Principal string // authenticated identity, such as "User:alice"; empty without authentication
	User      string // user of the operating system who runs the kcoord command
	ClientID  string // client id, if the change came through Kafka's protocol
}

// MarshalZerologObject implements zerolog.LogObjectMarshaler.
func (c Caller) MarshalZerologObject(e *zerolog.Event) {
	e.Str("client", c.Address)
	if c.Principal != "" {
		e.Str("principal", c.Principal)
	}
	if c.User != "" {
		e.Str("user", c.User)
	}
	if c.ClientID != "" {
		e.Str("clientId", c.ClientID)
	}
}

// Line begins an audit line about a subject, such as "offsets". It has the level info, but no log level hides it.
func Line(log zerolog.Logger, subject string) *zerolog.Event {
	return log.Log().Str(zerolog.LevelFieldName, zerolog.LevelInfoValue).Str("audit", subject)
}

// Unconfirmed logs a request for a change whose outcome is unknown.
func Unconfirmed(log zerolog.Logger, by Caller, call string, err error) {
	Line(log, "unconfirmed").Str("call", call).EmbedObject(by).Err(err).Msg("a change ended with an error, but it may have taken effect")
}

// maxChanges is the highest number of partitions in one line of the log. The line also contains a command that restores
// their offsets, which must not be too long for a shell.
const maxChanges = 100

// Offsets logs changes to the offsets of a group, and the commands that restore the previous offsets.
func Offsets(log zerolog.Logger, by Caller, id string, changes []group.OffsetChange, message string) {
	changes = slices.Clone(changes)
	compare := func(a, b group.OffsetChange) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}
	slices.SortFunc(changes, compare)
	changes = slices.CompactFunc(changes, func(a, b group.OffsetChange) bool { return compare(a, b) == 0 })
	for part := range slices.Chunk(changes, maxChanges) {
		var texts []string
		for _, c := range part {
			texts = append(texts, fmt.Sprintf("%s-%d: %s to %s", c.Topic, c.Partition, format(c.Expected), format(c.New)))
		}
		Line(log, "offsets").Str("group", id).Strs("changes", texts).EmbedObject(by).Str("undo", undo(id, part)).Msg(message)
	}
}

// Deletion logs that a group was deleted. It logs nothing if the deletion failed.
func Deletion(log zerolog.Logger, by Caller, deleted group.GroupDeleted) {
	const message = "deleted the group"
	switch id := deleted.Group; {
	case deleted.ErrorCode != 0:
	case len(deleted.Changes) == 0:
		Line(log, "offsets").Str("group", id).EmbedObject(by).Str("undo", noUndo).Msg(message)
	default:
		Offsets(log, by, id, deleted.Changes, message)
	}
}

func format(offset int64) string {
	if offset < 0 {
		return "none"
	}
	return fmt.Sprint(offset)
}

// undo returns the commands that reverse changes.
func undo(id string, changes []group.OffsetChange) string {
	var set, commands []string
	remove, values := "kcoord offsets delete %s", []any{id}
	for _, c := range changes {
		if c.Expected >= 0 {
			set = append(set, fmt.Sprintf("%s:%d=%d", c.Topic, c.Partition, c.Expected))
		} else if c.New >= 0 {
			remove, values = remove+" --topic %s", append(values, fmt.Sprintf("%s:%d", c.Topic, c.Partition))
		}
	}
	if set != nil {
		commands = append(commands, shell.Command("kcoord offsets set %s %s --yes", id, set))
	}
	if len(values) > 1 {
		commands = append(commands, shell.Command(remove+" --yes", values...))
	}
	return cmp.Or(strings.Join(commands, " && "), noUndo)
}

const noUndo = "not needed: the group had no offsets"
