package group

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/group/internal/consumer"
	"github.com/kcoord/kcoord/groupmeta"
)

// groupKind is the group protocol that a group uses. Classic and consumer groups are supported. Groups of other
// kinds are listed, and their offsets can be fetched, committed and deleted.
type groupKind uint8

const (
	kindClassic groupKind = iota
	kindConsumer
	kindShare
	kindStreams
)

var kindNames = [...]string{"classic", "consumer", "share", "streams"}

func (e *entry) isSupported() bool { return e.kind == kindClassic || e.kind == kindConsumer }

// learnKind derives the kind of a group from the type of one of its records. It ignores the records of classic groups, whose
// types do not determine a kind.
func (e *entry) learnKind(t groupmeta.Type) {
	switch {
	case slices.Contains(consumer.Types, t):
		e.kind = kindConsumer
	case t > groupmeta.TypeConsumerGroupCurrentMemberAssignment && t <= groupmeta.TypeShareGroupStatePartitionMetadata:
		e.kind = kindShare
	case t >= groupmeta.TypeStreamsGroupMetadata && t <= groupmeta.TypeStreamsGroupTopology:
		e.kind = kindStreams
	default:
		return
	}
	e.protocolType = kindNames[e.kind]
}
