package audit

import (
	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/text/shell"
)

// Move is a kind of move of a group or transactional id between kcoord and the broker.
type Move struct {
	IsTxn    bool // it moves a transactional id, and not a group
	ToBroker bool
}

// Command returns the command that moves one group or transactional id.
func (m Move) Command(name string) string { return m.command(shell.Pattern(name)) }

func (m Move) command(pattern string) string {
	family, verb := "groups", "take"
	if m.IsTxn {
		family = "txns"
	}
	if m.ToBroker {
		verb = "give-back"
	}
	return shell.Command("kcoord "+family+" "+verb+" %s", pattern)
}

// Done logs a finished move.
func (m Move) Done(log zerolog.Logger, by Caller, name string) {
	m.line(log, by, name).Msg("moved to " + m.target())
}

// GuardChanged logs that `kcoord groups take` has turned the member check on for a streams group, or that `give-back` has turned
// it off. With this check, kcoord verifies that transactional commits come from a member of the group. The group itself stays at
// the broker.
func (m Move) GuardChanged(log zerolog.Logger, by Caller, name string) {
	text := "turned the member check on for a group of the broker"
	if m.ToBroker {
		text = "turned the member check off for a group of the broker"
	}
	m.line(log, by, name).Msg(text)
}

// Waiting logs that the move of a transactional id is pending. The id changes its owner at a later request of its producer, when
// the response can give that producer a new producer id.
func (m Move) Waiting(log zerolog.Logger, by Caller, name string) {
	m.line(log, by, name).Msg("moves to " + m.target() + " as soon as its producer can follow")
}

// Unconfirmed logs a change of owner that was still running when the operator's call ended.
func (m Move) Unconfirmed(log zerolog.Logger, by Caller, name string) {
	m.line(log, by, name).Msg("the caller left during a move to " + m.target() + ", but it may take effect")
}

// NewNames logs that all new groups or transactional ids now go to the target.
func (m Move) NewNames(log zerolog.Logger, by Caller) {
	m.newNamesLine(log, by).Msg(m.newNames() + " go to " + m.target())
}

// NewNamesUnconfirmed logs that kcoord could not confirm the change that NewNames describes.
func (m Move) NewNamesUnconfirmed(log zerolog.Logger, by Caller) {
	m.newNamesLine(log, by).Msg("could not confirm that " + m.newNames() + " go to " + m.target() + ", but it may take effect")
}

func (m Move) newNames() string {
	if m.IsTxn {
		return "new transactional ids"
	}
	return "new groups"
}

func (m Move) newNamesLine(log zerolog.Logger, by Caller) *zerolog.Event {
	back := Move{IsTxn: m.IsTxn, ToBroker: !m.ToBroker}
	return Line(log, "owner").EmbedObject(by).Str("undo", back.command(".*"))
}

func (m Move) line(log zerolog.Logger, by Caller, name string) *zerolog.Event {
	key := "group"
	if m.IsTxn {
		key = "transactionalId"
	}
	back := Move{IsTxn: m.IsTxn, ToBroker: !m.ToBroker}
	return Line(log, "owner").Str(key, name).EmbedObject(by).Str("undo", back.Command(name))
}

func (m Move) target() string {
	if m.ToBroker {
		return "the broker"
	}
	return "kcoord"
}

// TxnRetired logs that an operator has retired a transactional id.
func TxnRetired(log zerolog.Logger, by Caller, id string) {
	Line(log, "owner").Str("transactionalId", id).EmbedObject(by).Str("undo", "start its producer again").Msg("retired a transactional id")
}

// MirrorResumed logs that an operator has let kcoord copy a group's offsets to the broker again. The copy overwrites the offsets
// that the broker has.
func MirrorResumed(log zerolog.Logger, by Caller, group string) {
	Line(log, "owner").Str("group", group).EmbedObject(by).Str("undo", "not possible").Msg("let the mirror overwrite the broker's offsets")
}
