package history

import "slices"

// Kind is the kind of an Event. The values are stored, so they never change.
type Kind uint8

// The events of a group.
const (
	// Progress is a periodic sample of the offsets that ordinary commits have set. Each of the other kinds records one particular
	// occurrence.
	Progress Kind = iota + 1
	// Reset is a change by an operator or a tool, in any direction.
	Reset
	// Rewind is a consumer's commit that moves offsets back.
	Rewind
	OffsetsDeleted
	OffsetsExpired
	GroupDeleted
	GroupExpired
	// Taken means that a group has moved from the broker to kcoord. GivenBack means that it has moved back.
	Taken
	GivenBack
	Rebalanced
	// CommitRefused is a transactional commit that the group has refused.
	CommitRefused
	// Committed is a commit that is unusual but moves no offset back. Habit decides which commits are unusual. The kind is only
	// for storage: restore.Judge either gives the event another kind, or leaves the event out.
	Committed
	// Restored marks the end of a period that the history has lost, because the log was restored or recovered.
	Restored
	// Jump and SingleCommit are never stored. They are results of restore.Judge.
	Jump
	SingleCommit
	// Gap marks the end of a period that the history does not cover reliably. For example, compaction has removed commits from
	// the broker's log before kcoord read them, or the history was off.
	Gap
	// Dismissal is an operator's statement that some events need no attention. The API does not show it.
	Dismissal
)

// The events of a transactional id. Txn.Rule tells them apart further.
const (
	// ProducerStarted means that a client has received a producer id or an epoch.
	ProducerStarted Kind = iota + 32
	ProducerEvent
)

// Class is a category of the event kinds that the API shows.
type Class uint8

const (
	Samples       Class = iota + 1
	OffsetChanges       // changes of offsets, including deletions and expiries; an undo can reverse them
	Moves
	LostTimes
	MemberEvents
)

// kinds describes the kinds that the API shows. Their names never change.
var kinds = map[Kind]struct {
	name  string
	class Class
}{
	Progress:       {name: "progress", class: Samples},
	Reset:          {name: "reset", class: OffsetChanges},
	Rewind:         {name: "rewind", class: OffsetChanges},
	Jump:           {name: "jump", class: OffsetChanges},
	SingleCommit:   {name: "single-commit", class: OffsetChanges},
	OffsetsDeleted: {name: "offsets-deleted", class: OffsetChanges},
	OffsetsExpired: {name: "offsets-expired", class: OffsetChanges},
	GroupDeleted:   {name: "group-deleted", class: OffsetChanges},
	GroupExpired:   {name: "group-expired", class: OffsetChanges},
	Taken:          {name: "taken", class: Moves},
	GivenBack:      {name: "given-back", class: Moves},
	Restored:       {name: "restored", class: LostTimes},
	Gap:            {name: "gap", class: LostTimes},
	Rebalanced:     {name: "rebalanced", class: MemberEvents},
	CommitRefused:  {name: "commit-refused", class: MemberEvents},
}

// Name returns the kind's name in the API, or "".
func (k Kind) Name() string { return kinds[k].name }

// Class returns 0 for a kind that the API does not show.
func (k Kind) Class() Class { return kinds[k].class }

// KindNamed is the reverse of Kind.Name. It returns 0 for an unknown name.
func KindNamed(name string) Kind {
	for k, row := range kinds {
		if row.name == name {
			return k
		}
	}
	return 0
}

// KindsOf returns the sorted kinds of some classes. Without arguments, it returns the kinds of all classes.
func KindsOf(classes ...Class) (found []Kind) {
	for k, row := range kinds {
		if len(classes) == 0 || slices.Contains(classes, row.class) {
			found = append(found, k)
		}
	}
	slices.Sort(found)
	return found
}

// KindNames is like KindsOf, for a request to the API.
func KindNames(classes ...Class) (names []string) {
	for _, k := range KindsOf(classes...) {
		names = append(names, k.Name())
	}
	return names
}
