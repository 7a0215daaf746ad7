package group

import (
	"fmt"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// moveCommands are the script commands for takes and give-backs.
var moveCommands = map[string]func(*script){
	"to-broker": (*script).toBroker,
	"take": func(s *script) {
		s.h.do("take", Take{Group: s.group(), Records: s.broker.Group(s.group()), DryRun: s.Has("dry"), By: s.actor()})
	},
	"give-back": func(s *script) { s.logMove("drain") },
	"undo":      func(s *script) { s.logMove(ownership.Done) },
	"drain":     func(s *script) { s.h.do("drain", Drain{s.group()}) },
	"restore":   func(s *script) { s.h.do("restore", ownership.Restore{Name: entity.Name{ID: s.group()}}) },
	"discard":   func(s *script) { s.h.do("discard", Discard{Group: s.group()}) },
}

// toBroker makes the log so far that of a broker, which hashes topics in its own way. kcoord starts without records.
func (s *script) toBroker() {
	s.broker = state.NewGroups()
	for i, r := range s.h.Log {
		if r.Kind == state.KindOther && r.Type() == groupmeta.TypeConsumerGroupMetadata && !r.Tombstone {
			var v groupmeta.ConsumerGroupMetadataValue
			_, _ = v.Decode(r.Value)
			v.MetadataHash++
			r.Value, _ = v.AppendTo(nil, 0)
		}
		s.broker.Apply(storage.Offset(i), &r)
	}
	s.h.Log = nil
	s.h.open()
}

// logMove logs a phase of a give-back in which kcoord serves the group. It prints nothing.
func (s *script) logMove(phase ownership.Phase) {
	before := s.h.Take()
	s.h.do("log", ownership.Log{Name: entity.Name{ID: s.group()}, Move: ownership.Move{To: ownership.Broker, Phase: phase, Serves: ownership.Kcoord}})
	s.h.Take()
	s.h.Printf("%s", before)
}

func takenText(r Taken) string {
	return fmt.Sprintf("%s %s, %d members, obstacle: %q", r.Type, r.State, len(r.Members), r.Obstacle)
}

func drainedText(r Drained) string {
	return fmt.Sprintf("%d members, %d offsets, %d transactions", len(r.Members), r.Offsets, r.Transactions)
}
