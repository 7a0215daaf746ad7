package history

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// An event is stored as its version, followed by fields in protobuf's wire format. Zero values are left out, and readers
// skip unknown fields. So a new field needs no new version.
const eventVersion = 1

// The numbers of the fields. They are stored, so they never change.
const (
	fieldAt protowire.Number = iota + 1
	fieldKind
	fieldPrincipal
	fieldUser
	fieldClientID
	fieldHost
	fieldMemberID
	fieldGeneration
	fieldTransactionalID
	fieldDetail
	fieldCount
	fieldChanges   // see appendChanges
	fieldRebalance // a nested message with the fields of a Rebalance
	fieldContexts  // see appendContexts; it follows fieldChanges
	fieldIsCommit
	fieldSince
	fieldSource
	fieldPresumed // has the fields of an actor

	fieldTxn   protowire.Number = 20 // see appendTxn
	fieldStart protowire.Number = 21 // repeated; see appendLogStart

	fieldCommandID     protowire.Number = 22
	fieldCommandGroups protowire.Number = 23
	fieldDismisses     protowire.Number = 24 // repeated
	fieldSuccessor     protowire.Number = 25 // has the fields of an actor
)

const (
	fieldCause protowire.Number = iota + 1
	fieldReason
	fieldDuration
	fieldRebalanceGeneration
	fieldMemberCount
	fieldLate
	fieldIsInterrupted
	fieldJoined
	fieldLeft
	fieldLeftBecause // why a member left; it follows that member's fieldLeft
)

// maxText is the maximum size in bytes of each text in an event. The limit is needed because clients choose some of the texts.
const maxText = 1024

// AppendEvent appends the stored form of an event. It truncates each text to maxText bytes. It keeps at most maxMetadata bytes of
// offset metadata in total, and omits the metadata that does not fit.
func AppendEvent(b []byte, e Event) []byte {
	const usualHeader, usualChange = 128, 16 // bytes
	b = append(slices.Grow(b, usualHeader+usualChange*len(e.Changes)), eventVersion)
	scratch := make([]byte, 0, 512) // on the stack
	b = appendInt(b, fieldAt, millis(e.At))
	b = appendInt(b, fieldKind, int64(e.Kind))
	b = appendActor(b, &e.By)
	b = appendText(b, fieldDetail, e.Detail)
	b = appendInt(b, fieldCount, int64(e.Count))
	if len(e.Changes) > 0 {
		b = appendBytes(b, fieldChanges, appendChanges(scratch, e.Changes))
	}
	if e.Rebalance != nil {
		b = appendBytes(b, fieldRebalance, appendRebalance(nil, e.Rebalance))
	}
	if slices.ContainsFunc(e.Changes, func(c Change) bool { return c.Context != Context{} }) {
		b = appendBytes(b, fieldContexts, appendContexts(scratch, e.Changes))
	}
	if e.IsCommit {
		b = appendInt(b, fieldIsCommit, 1)
	}
	b = appendInt(b, fieldSince, millis(e.Since))
	b = appendInt(b, fieldSource, int64(e.Source))
	if e.Presumed != (Actor{}) {
		b = appendBytes(b, fieldPresumed, appendActor(nil, &e.Presumed))
	}
	if e.Successor != (Actor{}) {
		b = appendBytes(b, fieldSuccessor, appendActor(nil, &e.Successor))
	}
	if e.Txn != nil {
		b = appendBytes(b, fieldTxn, appendTxn(nil, e.Txn))
	}
	for _, s := range e.Starts {
		b = appendBytes(b, fieldStart, appendLogStart(nil, s))
	}
	for _, id := range e.Dismisses {
		b = appendInt(b, fieldDismisses, int64(id))
	}
	return b
}

// DecodeEvent is the reverse of AppendEvent, and keeps no reference to b. The result is false for a damaged value or an
// unknown version; skip such a record. The kind may be one of a later release.
func DecodeEvent(b []byte) (Event, bool) {
	if len(b) == 0 || b[0] != eventVersion {
		return Event{}, false
	}
	var e Event
	ok := eachField(b[1:], func(field protowire.Number, n int64, text []byte) (ok bool) {
		switch field {
		case fieldAt:
			e.At = instant(n)
		case fieldKind:
			e.Kind = Kind(n)
		case fieldDetail:
			e.Detail = string(text)
		case fieldCount:
			e.Count = int(n)
		case fieldChanges:
			e.Changes, ok = decodeChanges(text)
			return ok
		case fieldRebalance:
			e.Rebalance, ok = decodeRebalance(text)
			return ok
		case fieldContexts:
			return decodeContexts(text, e.Changes)
		case fieldIsCommit:
			e.IsCommit = n != 0
		case fieldSince:
			e.Since = instant(n)
		case fieldTxn:
			e.Txn, ok = decodeTxn(text)
			return ok
		case fieldStart:
			s, ok := decodeLogStart(text)
			e.Starts = append(e.Starts, s)
			return ok
		case fieldDismisses:
			e.Dismisses = append(e.Dismisses, EventID(n))
		case fieldSource:
			e.Source = Source(n)
		case fieldPresumed:
			return eachField(text, e.Presumed.decodeField)
		case fieldSuccessor:
			return eachField(text, e.Successor.decodeField)
		default:
			return e.By.decodeField(field, n, text)
		}
		return true
	})
	if !ok || e.Kind == 0 {
		return Event{}, false
	}
	return e, true
}

// DecodeKind returns the kind of a stored event, or 0. It costs much less than DecodeEvent, and does not check the other fields.
func DecodeKind(b []byte) (kind Kind) {
	if len(b) > 0 && b[0] == eventVersion {
		eachField(b[1:], func(field protowire.Number, n int64, _ []byte) bool {
			if field == fieldKind {
				kind = Kind(n)
			}
			return kind == 0
		})
	}
	return kind
}

func appendActor(b []byte, a *Actor) []byte {
	b = appendText(b, fieldPrincipal, a.Principal)
	b = appendText(b, fieldUser, a.User)
	b = appendText(b, fieldClientID, a.ClientID)
	b = appendText(b, fieldHost, a.Host)
	b = appendText(b, fieldMemberID, a.MemberID)
	b = appendInt(b, fieldGeneration, int64(a.Generation))
	b = appendText(b, fieldTransactionalID, a.TransactionalID)
	b = appendInt(b, fieldCommandID, a.Command.ID)
	b = appendInt(b, fieldCommandGroups, int64(a.Command.Groups))
	return b
}

func (a *Actor) decodeField(field protowire.Number, n int64, text []byte) bool {
	switch field {
	case fieldPrincipal:
		a.Principal = string(text)
	case fieldUser:
		a.User = string(text)
	case fieldClientID:
		a.ClientID = string(text)
	case fieldHost:
		a.Host = string(text)
	case fieldMemberID:
		a.MemberID = string(text)
	case fieldGeneration:
		a.Generation = int32(n)
	case fieldTransactionalID:
		a.TransactionalID = string(text)
	case fieldCommandID:
		a.Command.ID = n
	case fieldCommandGroups:
		a.Command.Groups = int32(n)
	}
	return true
}

func appendRebalance(b []byte, r *Rebalance) []byte {
	b = appendText(b, fieldCause, r.Cause)
	b = appendText(b, fieldReason, r.Reason)
	b = appendInt(b, fieldDuration, r.Duration.Milliseconds())
	b = appendInt(b, fieldRebalanceGeneration, int64(r.Generation))
	b = appendInt(b, fieldMemberCount, int64(r.MemberCount))
	b = appendInt(b, fieldLate, int64(r.Late))
	if r.IsInterrupted {
		b = appendInt(b, fieldIsInterrupted, 1)
	}
	for _, id := range r.Joined {
		b = appendText(b, fieldJoined, id)
	}
	for _, id := range r.Left {
		b = appendText(b, fieldLeft, id)
		b = appendText(b, fieldLeftBecause, r.LeftBecause[id])
	}
	return b
}

func decodeRebalance(b []byte) (*Rebalance, bool) {
	r := new(Rebalance)
	return r, eachField(b, func(field protowire.Number, n int64, text []byte) bool {
		switch field {
		case fieldCause:
			r.Cause = string(text)
		case fieldReason:
			r.Reason = string(text)
		case fieldDuration:
			r.Duration = time.Duration(n) * time.Millisecond
		case fieldRebalanceGeneration:
			r.Generation = int32(n)
		case fieldMemberCount:
			r.MemberCount = int(n)
		case fieldLate:
			r.Late = int(n)
		case fieldIsInterrupted:
			r.IsInterrupted = n != 0
		case fieldJoined:
			r.Joined = append(r.Joined, string(text))
		case fieldLeft:
			r.Left = append(r.Left, string(text))
		case fieldLeftBecause:
			if len(r.Left) == 0 {
				return false
			}
			if r.LeftBecause == nil {
				r.LeftBecause = map[string]string{}
			}
			r.LeftBecause[r.Left[len(r.Left)-1]] = string(text)
		}
		return true
	})
}

func appendInt(b []byte, field protowire.Number, n int64) []byte {
	if n == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), protowire.EncodeZigZag(n))
}

func appendText(b []byte, field protowire.Number, s string) []byte {
	if len(s) > maxText {
		s = strings.ToValidUTF8(s[:maxText], "")
	}
	if s == "" {
		return b
	}
	return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), s)
}

func appendBytes(b []byte, field protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), content)
}

// eachField calls visit for each field in b. It passes an integer value in n, and a bytes value in text. It returns false if b is
// damaged, or if visit returns false.
func eachField(b []byte, visit func(field protowire.Number, n int64, text []byte) bool) bool {
	for len(b) > 0 {
		field, wireType, size := protowire.ConsumeTag(b)
		if size < 0 {
			return false
		}
		var n uint64
		var text []byte
		b = b[size:]
		switch wireType {
		case protowire.VarintType:
			n, size = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			text, size = protowire.ConsumeBytes(b)
		default:
			return false
		}
		if size < 0 || !visit(field, protowire.DecodeZigZag(n), text) {
			return false
		}
		b = b[size:]
	}
	return true
}

// millis returns the stored form of a time. The zero time is 0.
func millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func instant(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}
