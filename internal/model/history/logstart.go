package history

import (
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// LogStart records that a commit has jumped over deleted records: the group's offset was below the log start offset, and the
// commit moved it at least that far.
//
// kcoord must have seen the log start offset before the commit, or within seconds after it. A later observation proves nothing,
// because retention eventually moves the log start offset past the old offset of any commit.
type LogStart struct {
	Topic     string
	Partition int32
	Commit    time.Time // the time (Event.At) of the commit that jumped over the deleted records
	Offset    int64     // the log start offset
	// WasSeenBefore means that kcoord saw this log start offset before the commit, while the group still had its old offset.
	WasSeenBefore bool
}

// The numbers of the fields. They are stored, so they never change.
const (
	fieldStartTopic protowire.Number = iota + 1
	fieldStartPartition
	fieldStartCommit
	fieldStartOffset
	fieldStartWasSeenBefore
)

func appendLogStart(b []byte, s LogStart) []byte {
	b = appendText(b, fieldStartTopic, s.Topic)
	b = appendInt(b, fieldStartPartition, int64(s.Partition))
	b = appendInt(b, fieldStartCommit, millis(s.Commit))
	b = appendInt(b, fieldStartOffset, s.Offset)
	if s.WasSeenBefore {
		b = appendInt(b, fieldStartWasSeenBefore, 1)
	}
	return b
}

func decodeLogStart(b []byte) (s LogStart, ok bool) {
	ok = eachField(b, func(field protowire.Number, n int64, text []byte) bool {
		switch field {
		case fieldStartTopic:
			s.Topic = string(text)
		case fieldStartPartition:
			s.Partition = int32(n)
		case fieldStartCommit:
			s.Commit = instant(n)
		case fieldStartOffset:
			s.Offset = n
		case fieldStartWasSeenBefore:
			s.WasSeenBefore = n != 0
		}
		return true
	})
	return s, ok
}
