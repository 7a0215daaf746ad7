package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/model/history"
)

// event is an event of a group, with the words that describe it.
type event struct{ *adminpb.GroupEvent }

func newestFirst(events []*adminpb.GroupEvent) (all []event) {
	for _, e := range slices.Backward(events) {
		all = append(all, event{e})
	}
	return all
}

func (e event) kind() history.Kind { return history.KindNamed(e.GetKind()) }

func (e event) origin() history.Origin {
	return history.OriginOf(e.kind(), e.GetBy() != nil, e.GetDetail())
}

// IsUndoable reports whether the history has the offsets from before the event.
func (e event) IsUndoable() bool {
	return e.kind().Class() == history.OffsetChanges && e.kind() != history.SingleCommit && !e.isUnmovedCure()
}

func (e event) isUnmovedCure() bool { return e.origin() == history.Cured && len(e.GetChanges()) == 0 }

// repairs has the labels and headlines for changes that restore earlier offsets, such as an undo. The API calls all of them a
// reset.
var repairs = map[history.Origin]struct{ label, headline string }{
	history.Undone:        {"undo", "A change of offsets was undone"},
	history.GroupRestored: {"restore", "The group was restored"},
	history.RestoredTo:    {"restore", "Earlier offsets were restored"},
	history.Cured:         {"cure", "The group was cured"},
}

// IsWork reports whether the event may be ordinary progress of the group. That is the case if the consumers may have read the
// records between the old and the new offsets. For such an event, the page shows no banner and gives no advice.
func (e event) IsWork() bool { return e.GetSuspected() || e.origin() == history.NewerAtBroker }

// Tone returns the color of the event's label.
func (e event) Tone() string {
	switch {
	case e.IsWork():
		return "plain"
	case e.origin().IsRepair():
		return "info"
	}
	return tone(e.GetKind())
}

// EndsGroup reports whether the group was deleted or has expired.
func (e event) EndsGroup() bool { return strings.HasPrefix(e.GetKind(), "group-") }

// Label returns the kind in one or two words.
func (e event) Label() string {
	return cmp.Or(repairs[e.origin()].label, strings.ReplaceAll(e.GetKind(), "-", " "))
}

// Headline returns the beginning of a sentence about an event that can be undone.
func (e event) Headline() string {
	return cmp.Or(repairs[e.origin()].headline, map[string]string{
		"reset": "Offsets were reset", "rewind": "Offsets were moved back", "jump": "Offsets jumped forward", "offsets-deleted": "Offsets were deleted",
		"offsets-expired": "Offsets expired", "group-deleted": "The group was deleted", "group-expired": "The group expired",
	}[e.GetKind()])
}

// Who describes the client or operator behind the event. It returns "" if there is none. The broker's log names no senders.
func (e event) Who() string {
	switch {
	case e.GetBy() != nil || e.Source == nil:
		return actor(e.GetBy())
	case e.GetRebalance() != nil, !e.origin().IsByClient():
		return ""
	}
	return "an unknown client"
}

func actor(a *adminpb.Actor) string {
	return client(a.GetPrincipal(), cmp.Or(a.GetUser(), a.GetClientId()), a.GetClientHost())
}

func memberName(m *adminpb.Actor) string { return cmp.Or(actor(m), short(m.GetMemberId())) }

// Context names the member and the transaction behind the event. It returns "" if there are none. For an event at the broker, it
// does not claim that the member caused the event, because that is unknown.
func (e event) Context() string {
	if m := e.GetMember(); m != nil && e.GetBy() == nil {
		name := memberName(m)
		switch past := e.GetRebalance(); {
		case past == nil:
			return "while " + name + " had the partitions"
		case slices.Contains(past.GetJoined(), m.GetMemberId()):
			return name + " joined"
		}
		return name + " left"
	}
	var parts []string
	if by := e.GetBy(); by.GetMemberId() != "" {
		parts = append(parts, "member "+short(by.GetMemberId()))
		if by.Generation != nil && e.GetRebalance() == nil {
			parts = append(parts, fmt.Sprint("generation ", by.GetGeneration()))
		}
	}
	if id := e.GetBy().GetTransactionalId(); id != "" {
		parts = append(parts, "transaction "+short(id))
	}
	return strings.Join(parts, ", ")
}

// What describes the cause and the effect of the event.
func (e event) What() string {
	var parts []string
	add := func(isKnown bool, format string, args ...any) {
		if isKnown {
			parts = append(parts, sentence(fmt.Sprintf(format, args...)))
		}
	}
	if past := e.GetRebalance(); past != nil {
		r := past.GetRebalance()
		add(r.GetCause() != "", "%s", r.GetCause())
		subject, after := fmt.Sprint("Generation ", past.GetGeneration()), " after "+millis(r.GetDurationMs())
		if past.GetGeneration() < 0 {
			subject = "The group"
		}
		if e.Source != nil { // the broker does not store the duration
			after = ""
		}
		add(!past.GetInterrupted(), "%s has %s%s", subject, count(past.GetMembers(), "member"), after)
		add(past.GetInterrupted(), "The next rebalance interrupted it%s", after)
		add(r.GetLateMembers() > 0, "%s did not join in time", count(r.GetLateMembers(), "member"))
		add(r.GetReason() != "", "The client says: %s", cut(r.GetReason(), 200))
	}
	add(len(e.GetChanges()) > 0, "%s", e.effect())
	add(e.isUnmovedCure(), "The group's refusals have ended. No offset has changed")
	add(e.origin() == history.RestoredTo, "These are the offsets of %s", strings.TrimPrefix(e.GetDetail(), history.RestoredTo.Phrase()))
	switch e.GetKind() {
	case "gap":
		add(true, "The broker compacted commits before kcoord read them")
		fallthrough
	case "restored":
		add(e.GetDetail() != "", "%s", e.GetDetail())
	default:
		add(e.GetSuspected(), "%s", e.GetDetail())
		add(!e.GetSuspected() && e.GetDetail() != "" && !e.origin().IsRepair(), "Cause: %s", e.GetDetail())
	}
	add(e.Successor != nil, "Its successor is %s", memberName(e.GetSuccessor()))
	add(e.GetSource() == "poll" && e.GetKind() != "gap", "kcoord saw this in a poll, so it may have happened earlier")
	add(e.GetCount() > 1, "This happened %s", count(e.GetCount(), "time"))
	return strings.Join(parts, " ")
}

// effect describes how the event has changed the offsets. A move of the group between kcoord and the broker changes no offsets,
// but its event shows them as appearing in kcoord or disappearing from it. So a move gets its own text.
func (e event) effect() string {
	offsets := count(len(e.GetChanges()), "offset")
	switch {
	case e.kind() == history.Taken:
		return "kcoord took the group from the broker, with its " + offsets
	case e.origin() == history.MovedToBroker:
		return "kcoord gave the group back to the broker, with its " + offsets
	case e.origin() == history.Discarded:
		return "The group stays at the broker, with the offsets that it has there"
	}
	return summarize(e.GetChanges(), e.GetKind() == "reset" && !e.IsWork() && !e.origin().IsRepair())
}

// summarize says how far some offsets have moved. If skips is set, it describes a forward move as skipped records. Set it only
// for a reset: after other changes, the consumers may have read the records between the old and the new offsets.
func summarize(moves []*adminpb.OffsetMove, skips bool) string {
	var back, forward, deleted, set int64
	for _, m := range moves {
		switch {
		case m.After == nil:
			deleted++
		case m.Before == nil:
			set++
		default:
			back, forward = back+max(m.GetBefore()-m.GetAfter(), 0), forward+max(m.GetAfter()-m.GetBefore(), 0)
		}
	}
	var parts []string
	add := func(n int64, noun, verb string) {
		if n > 0 {
			parts = append(parts, count(n, noun)+" "+verb)
		}
	}
	add(back, "record", "back")
	if skips {
		add(forward, "record", "skipped")
	} else {
		add(forward, "record", "forward")
	}
	add(deleted, "offset", "removed")
	add(set, "offset", "added")
	return count(len(moves), "partition") + ": " + cmp.Or(enumerate(parts), "no change")
}

// maxChanges limits the table of an event's changes.
const maxChanges = 12

// FirstChanges returns as many changes as a table shows, by topic.
func (e event) FirstChanges() (topics [][]*adminpb.OffsetMove) {
	for i, m := range e.GetChanges()[:min(len(e.GetChanges()), maxChanges)] {
		if i == 0 || m.GetTopic() != e.GetChanges()[i-1].GetTopic() {
			topics = append(topics, nil)
		}
		topics[len(topics)-1] = append(topics[len(topics)-1], m)
	}
	return topics
}

// HasMoreChanges reports whether FirstChanges leaves out some changes.
func (e event) HasMoreChanges() bool { return len(e.GetChanges()) > maxChanges }
