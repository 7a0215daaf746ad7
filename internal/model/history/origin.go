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
	Cured         // an operator has ended a group's refusals with a cure

	TopicDeleted   // offsets were deleted together with their topic
	TopicReturned  // kcoord has put offsets back because their topic has returned
	TopicMissing   // like TopicDeleted, but the topic exists again; set only in memory, while an undo is planned
	NewerAtBroker  // a restored group continues from the broker's offsets
	MayHaveExpired // a deletion at the broker that cannot be told from an expiry
	LostAtBroker   // __consumer_offsets was truncated
	NotInLog       // a broker's coordinator shows a change that its log lacks
	LogDeleted     // the brokers have lost __consumer_offsets
	PastRefused    // a commit that may have skipped the records of refused transactions
	WasOff         // a Gap during which history.enable was false
	ClockWentBack  // a Gap after the clock went back; the watcher's earlier events may have later times

	Compaction // a Gap whose origin is neither WasOff nor ClockWentBack
	Expiry
	MovedToBroker // a give-back that has brought kcoord's offsets to the broker
	Discarded     // kcoord has dropped its copy of a group, and the broker keeps its own offsets

	FirstCommit // the group had no offsets before; only kcoord's own groups have this origin
)

// reversal says whether a change of offsets can be undone, and whether an undo of many groups at once includes it.
type reversal uint8

const (
	noUndo    reversal = iota // the change cannot be undone
	undoOfOne                 // only an undo of a single group reverses the change
	anyUndo                   // an undo of many groups reverses the change too
)

// origins describes each Origin. Never reword a phrase: events and saved plans contain it.
var origins = [...]struct {
	phrase     string
	isRepair   bool // an operator's plan may name this origin in its reason; see OriginOf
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
	PastRefused:    {phrase: "it may have skipped the records of refused commits", reversedBy: undoOfOne, isByClient: true},
	WasOff:         {phrase: "the history was off", reversedBy: noUndo},
	ClockWentBack:  {phrase: "the clock has gone back", reversedBy: noUndo},
	Compaction:     {reversedBy: noUndo},
	Expiry:         {reversedBy: anyUndo},
	MovedToBroker:  {reversedBy: noUndo, isByClient: true},
	Discarded:      {reversedBy: noUndo},
	FirstCommit:    {phrase: "first commit", reversedBy: anyUndo, isByClient: true},
}

// OriginOf derives the origin of an event from its kind and its Detail. An operator's plan can set any Detail, even one that
// kcoord uses for its own changes or those of the brokers. The event is still recognized as an operator's, because a plan always
// has an author.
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
	case (named == PastRefused || named == FirstCommit) && (kind == Committed || kind == Jump): // an operator's plan never writes events of these kinds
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

// IsReversible reports whether an undo of one group can reverse the change.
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
