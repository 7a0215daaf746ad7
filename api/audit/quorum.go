package audit

import (
	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/text/shell"
)

// VoterAdded logs that a node has become a voter.
func VoterAdded(log zerolog.Logger, by Caller, node int32) {
	quorumChange(log, by, "remove", node).Msgf("added node %d to the voters", node)
}

// VoterRemoved logs that a node is no longer a voter.
func VoterRemoved(log zerolog.Logger, by Caller, node int32) {
	quorumChange(log, by, "add", node).Msgf("removed node %d from the voters", node)
}

// ObserverRemoved logs that a node was removed from the observers. After the removal, kcoord does not report a problem when that
// node stops.
func ObserverRemoved(log zerolog.Logger, by Caller, node int32) {
	Line(log, "quorum").EmbedObject(by).Str("undo", "start the node, or keep it running").Msgf("removed node %d from the observers", node)
}

// Transfer logs that the leadership was handed to another node.
func Transfer(log zerolog.Logger, by Caller, from, to int32) {
	quorumChange(log, by, "transfer", from).Msgf("transferred the leadership to node %d", to)
}

func quorumChange(log zerolog.Logger, by Caller, undoCommand string, node int32) *zerolog.Event {
	return Line(log, "quorum").EmbedObject(by).Str("undo", shell.Command("kcoord quorum %s %s", undoCommand, node))
}
