package history

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// Origin is the cause of an event. It is not stored: OriginOf derives it.
type Origin uint8

const (
	// Request means that a request of a client or an operator has caused the event. kcoord does not interpret the event's Detail.
	Request Origin = iota

	Undone        // an operator has undone a change
	GroupRestored // an operator has brought a deleted group back
	RestoredTo    // an operator has brought back the offsets of an earlier time
	Cured         // an operator has run `kcoord groups cure` on a group whose commits were refused

	TopicDeleted   // offsets were deleted together with their topic
	TopicReturned  // kcoord has put offsets back because their topic has returned
	TopicMissing   // like TopicDeleted, but the topic exists again; set only in memory, while an undo is planned
	NewerAtBroker  // after kcoord's log was restored, a group has adopted the broker's newer offsets
	MayHaveExpired // a deletion at the broker that cannot be told from an expiry
	LostAtBroker   // __consumer_offsets was truncated
	NotInLog       // the broker reports a change of a group, but __consumer_offsets has no record of it
	LogDeleted     // the brokers have lost __consumer_offsets
	WasOff         // a Gap during which history.enable was false
	ClockWentBack  // a Gap after the clock went back; earlier events of the broker's groups may have later times

	Compaction // an event of the kind Gap, unless its origin is WasOff or ClockWentBack
	Expiry
	MovedToBroker // kcoord has given the group back to the broker, together with its offsets
	Discarded     // kcoord has dropped its copy of a group, and the broker keeps its own offsets

	FirstCommit // the group had no offsets before; only kcoord's own groups have this origin
)

// reversal says whether a change of offsets can be undone, and whether an undo of many groups at once includes it.
type reversal uint8

const (
	noUndo    reversal = iota // no undo reverses a change of offsets with this origin
	undoOfOne                 // an operator can undo the change of offsets only for one group at a time
	anyUndo                   // an operator can undo the change of offsets for one group, or for many at once
)

// origins describes each Origin. Never reword a phrase: events and saved plans contain it.
var origins = [...]struct {
	phrase     string
	isRepair   bool // the result of IsRepair; OriginOf accepts such an origin even if the event has an author
	reversedBy reversal
	isByClient bool
}{
	Request:        {reversedBy: anyUndo, isByClient: true},
	Undone:         {phrase: "undo", isRepair: true, reversedBy: undoOfOne, isByClient: true},
	GroupRestored:  {phrase: "restore of the group", isRepair: true, reversedBy: undoOfOne, isByClient: true},
	RestoredTo:     {phrase: "restore to ", isRepair: true, reversedBy: anyUndo, isByClient: true},
	Cured:          {phrase: "cure of refused commits", isRepair: true, reversedBy: undoOfOne, isByClient: true},
	TopicDeleted:   {phrase: "the topic was deleted", reversedBy: noUndo},
	TopicReturned:  {phrase: "the topic has returned", reversedBy: noUndo},
	TopicMissing:   {phrase: "the topic was missing", reversedBy: anyUndo},
	NewerAtBroker:  {phrase: "the broker had newer offsets after a restore", reversedBy: undoOfOne},
	MayHaveExpired: {phrase: "or expired", reversedBy: anyUndo, isByClient: true},
	LostAtBroker:   {phrase: "the brokers have lost the latest commits", reversedBy: anyUndo},
	NotInLog:       {phrase: "__consumer_offsets has no record of this change", reversedBy: anyUndo},
	LogDeleted:     {phrase: "__consumer_offsets was deleted", reversedBy: anyUndo},
	WasOff:         {phrase: "the history was off", reversedBy: noUndo},
	ClockWentBack:  {phrase: "the clock has gone back", reversedBy: noUndo},
	Compaction:     {reversedBy: noUndo},
	Expiry:         {reversedBy: anyUndo},
	MovedToBroker:  {reversedBy: noUndo, isByClient: true},
	Discarded:      {reversedBy: noUndo},
	FirstCommit:    {phrase: "first commit", reversedBy: anyUndo, isByClient: true},
}

// OriginOf derives the origin of an event from its kind and its Detail (the argument text). The Detail alone is not enough,
// because an operator can choose any text, even one that kcoord uses for its own changes or those of the brokers. An operator's
// change always has an author, so hasAuthor tells these cases apart.
func OriginOf(kind Kind, hasAuthor bool, text string) Origin {
	named := originNamed(text)
	switch {
	case kind == GivenBack && text == "":
		return MovedToBroker
	case kind == GivenBack:
		return Discarded
	case kind == OffsetsExpired, kind == GroupExpired:
		return Expiry
	case kind == Gap && named != WasOff && named != ClockWentBack:
		return Compaction
	case named == FirstCommit && (kind == Committed || kind == Jump): // operators cannot write these kinds, so trust the text
		return named
	case hasAuthor && !named.IsRepair():
		return Request
	}
	return named
}

func originNamed(text string) Origin {
	if rest, has := strings.CutPrefix(text, RestoredTo.Phrase()); has {
		if at, err := time.Parse(TimeLayout, rest); err == nil && text == RestoreReason(at) {
			return RestoredTo
		}
		return Request
	}
	for o := range origins {
		if origins[o].phrase == text {
			return Origin(o)
		}
	}
	return Request
}

// Origin returns the cause of the event.
func (e *Event) Origin() Origin { return OriginOf(e.Kind, e.By != Actor{}, e.Detail) }

// Phrase returns the text that an event stores in its Detail to have this origin. For RestoredTo, use RestoreReason.
func (o Origin) Phrase() string { return origins[o].phrase }

// IsRepair reports whether an operator has brought earlier offsets back from the history.
func (o Origin) IsRepair() bool { return origins[o].isRepair }

// IsReversible reports whether an operator can undo a change with this origin, at least for one group at a time.
func (o Origin) IsReversible() bool { return origins[o].reversedBy != noUndo }

// IsReversibleForMany reports whether an undo that covers many groups at once can reverse a change with this origin.
func (o Origin) IsReversibleForMany() bool { return origins[o].reversedBy == anyUndo }

// IsByClient reports whether a client or an operator may have caused the event.
func (o Origin) IsByClient() bool { return origins[o].isByClient }

// TimeLayout is the format of an event's time, in UTC. Stored events contain times in this format: see RestoreReason.
const TimeLayout = "2006-01-02T15:04:05.000Z"

// RestoreReason returns the reason of a plan with the origin RestoredTo.
func RestoreReason(at time.Time) string { return RestoredTo.Phrase() + at.UTC().Format(TimeLayout) }

// transactionPhrase begins the result of TransactionDetail. Never reword it, because stored events contain it.
const transactionPhrase = "a transaction of producer "

// TransactionDetail returns the Detail of a commit in a transaction whose transactional id is unknown.
func TransactionDetail(producer int64) string {
	return transactionPhrase + strconv.FormatInt(producer, 10)
}

// IsTransactional reports whether a stored event is a commit in a transaction.
func (e *Event) IsTransactional() bool {
	return e.IsCommit && (e.Sender().TransactionalID != "" || strings.HasPrefix(e.Detail, transactionPhrase))
}

// HasSameCause reports whether two events have the same author and the same Detail.
func (e *Event) HasSameCause(other *Event) bool { return e.By == other.By && e.Detail == other.Detail }

// IsConfirmed reports whether an operator has confirmed the event: in the plan of one of kcoord's own commands, or with a Dismissal.
func (e *Event) IsConfirmed() bool { return e.By.Command.ID != 0 || e.IsDismissed }

// IsConfirmedDeletion reports whether an event only deletes offsets or a group, and an operator has confirmed it. It is false if
// the deletion was part of restoring earlier offsets from the history.
func (e *Event) IsConfirmedDeletion() bool {
	keepsOffset := func(c Change) bool { return c.After.Offset >= 0 }
	return e.IsConfirmed() && !e.Origin().IsRepair() && !slices.ContainsFunc(e.Changes, keepsOffset)
}
