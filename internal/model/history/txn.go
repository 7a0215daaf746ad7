package history

import (
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// Txn has the details of an event of a transactional id. The type txn.Event documents its fields.
type Txn struct {
	ID     string // the transactional id; set only in the event's copy in the shard-wide history of all ids
	Rule   uint8
	Serial uint64
	// One event can stand for several equal ones. SinceFirst and SinceLast say how long before Event.At the first and the latest
	// of them happened.
	SinceFirst, SinceLast time.Duration
	Before, After         Producer
	Other                 Actor // only its fields Principal, ClientID and Host are set
	Conn                  uint64
	Group                 string
	Code                  int16
	Partitions            int
}

// Producer is a producer id with its epoch.
type Producer struct {
	ID    int64
	Epoch int16
}

// The numbers of the fields. They are stored, so they never change.
const (
	fieldRule protowire.Number = iota + 1
	fieldSerial
	fieldSinceFirst
	fieldSinceLast
	fieldIDBefore
	fieldEpochBefore
	fieldIDAfter // stored as the difference from the value of fieldIDBefore
	fieldEpochAfter
	fieldOtherPrincipal
	fieldOtherClientID
	fieldOtherHost
	fieldConn
	fieldGroup
	fieldCode
	fieldPartitions
	fieldTxnID
)

func appendTxn(b []byte, t *Txn) []byte {
	b = appendInt(b, fieldRule, int64(t.Rule))
	b = appendInt(b, fieldSerial, int64(t.Serial))
	b = appendInt(b, fieldSinceFirst, t.SinceFirst.Milliseconds())
	b = appendInt(b, fieldSinceLast, t.SinceLast.Milliseconds())
	b = appendInt(b, fieldIDBefore, t.Before.ID)
	b = appendInt(b, fieldEpochBefore, int64(t.Before.Epoch))
	b = appendInt(b, fieldIDAfter, t.After.ID-t.Before.ID)
	b = appendInt(b, fieldEpochAfter, int64(t.After.Epoch))
	b = appendText(b, fieldOtherPrincipal, t.Other.Principal)
	b = appendText(b, fieldOtherClientID, t.Other.ClientID)
	b = appendText(b, fieldOtherHost, t.Other.Host)
	b = appendInt(b, fieldConn, int64(t.Conn))
	b = appendText(b, fieldGroup, t.Group)
	b = appendInt(b, fieldCode, int64(t.Code))
	b = appendInt(b, fieldPartitions, int64(t.Partitions))
	if t.ID != "" {
		b = appendBytes(b, fieldTxnID, []byte(t.ID)) // not appendText, which would truncate a long id
	}
	return b
}

func decodeTxn(b []byte) (*Txn, bool) {
	t := new(Txn)
	ok := eachField(b, func(field protowire.Number, n int64, text []byte) bool {
		switch field {
		case fieldRule:
			t.Rule = uint8(n)
		case fieldSerial:
			t.Serial = uint64(n)
		case fieldSinceFirst:
			t.SinceFirst = time.Duration(n) * time.Millisecond
		case fieldSinceLast:
			t.SinceLast = time.Duration(n) * time.Millisecond
		case fieldIDBefore:
			t.Before.ID = n
		case fieldEpochBefore:
			t.Before.Epoch = int16(n)
		case fieldIDAfter:
			t.After.ID = n
		case fieldEpochAfter:
			t.After.Epoch = int16(n)
		case fieldOtherPrincipal:
			t.Other.Principal = string(text)
		case fieldOtherClientID:
			t.Other.ClientID = string(text)
		case fieldOtherHost:
			t.Other.Host = string(text)
		case fieldConn:
			t.Conn = uint64(n)
		case fieldGroup:
			t.Group = string(text)
		case fieldCode:
			t.Code = int16(n)
		case fieldPartitions:
			t.Partitions = int(n)
		case fieldTxnID:
			t.ID = string(text)
		}
		return true
	})
	t.After.ID += t.Before.ID
	return t, ok
}
