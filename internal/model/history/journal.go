package history

import (
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// RepeatWindow is how long a state machine may keep overwriting an event's record, to count repetitions of the event. It begins
// at the record's Key.At. No other code may rewrite or delete the record during this time.
const RepeatWindow = 10 * time.Second

const (
	// separateRepeats is how many equal events get their own records in one RepeatWindow.
	separateRepeats = 8
	// maxRuns and maxRunBytes limit a Journal's memory.
	maxRuns     = 32
	maxRunBytes = 16 << 10
)

// Journal turns the events of one shard (a log with its state machine) into records. It does not handle the periodic samples of
// offsets. A Journal is deterministic. Its state is only in memory, and is lost in a crash.
type Journal struct {
	sequence uint64
	runs     []run // the least recently repeated one first
}

// run is a series of events that differ only in their times and positions. Journal.Repeat gives the first few events their own
// records, and counts the rest in the latest record.
type run struct {
	signature [sha256.Size]byte
	key       Key    // the key of the latest record
	rec       Record // the latest record
	began     time.Time
	count     int
}

// Begin sets the sequence number for the next event's key to end, which is the end offset of the log that stores the events. This
// keeps the keys unique across restarts.
func (j *Journal) Begin(end int64) { j.sequence = uint64(end) }

// Add encodes an event as a record. It also returns a Written, which the state machine emits to report that this record is
// durable. name.ID must not be longer than MaxID.
func (j *Journal) Add(name entity.Name, e Event) (Record, Written) {
	if len(e.Changes) > 0 { // Repeat must not count a later event in a record from before e, so forget the repetitions of this group or transactional id
		j.runs = slices.DeleteFunc(j.runs, func(r run) bool { return r.key.Name == name })
	}
	return written(j.nextKey(name, e), e, 0)
}

// Repeat is like Add, for events that a client can cause in a tight loop. If events differ only in their times and offsets, only
// the first few get their own records. The later ones overwrite the latest record and are counted in it, until RepeatWindow ends.
// In that record, Before has the offsets before the first counted event, and After has the lowest offsets that any counted event
// has set. Repeat may change e.Changes.
func (j *Journal) Repeat(name entity.Name, e Event) (Record, Written) {
	j.runs = slices.DeleteFunc(j.runs, func(r run) bool { return e.At.Sub(r.began) >= RepeatWindow || e.At.Before(r.key.At) })
	r := run{signature: signature(e), began: e.At}
	if i := slices.IndexFunc(j.runs, func(other run) bool { return other.key.Name == name && other.signature == r.signature }); i >= 0 {
		r = j.runs[i]
		j.runs = slices.Delete(j.runs, i, i+1)
	}
	if r.count++; r.count <= separateRepeats {
		name.ID = strings.Clone(name.ID) // the id may share the memory of a large request
		r.key, r.rec = j.nextKey(name, e), Record{}
	} else {
		e.Count = r.count - separateRepeats + 1
		previous, _ := DecodeEvent(r.rec.Value)
		for i, c := range previous.Changes {
			if e.Changes[i].After.Offset > c.After.Offset {
				e.Changes[i].After = c.After
			}
			e.Changes[i].Before, e.Changes[i].Context = c.Before, c.Context
		}
	}
	rec, w := written(r.key, e, r.rec.size())
	r.rec = rec
	if rec.size() <= maxRunBytes {
		j.runs = append(slices.Delete(j.runs, 0, max(len(j.runs)+1-maxRuns, 0)), r)
	}
	return rec, w
}

// signature returns a hash of an event without its time and positions.
func signature(e Event) [sha256.Size]byte {
	partitions := make([]Change, len(e.Changes))
	for i, c := range e.Changes {
		partitions[i].Topic, partitions[i].Partition = c.Topic, c.Partition
	}
	e.At, e.Changes = time.Time{}, partitions
	return sha256.Sum256(AppendEvent(nil, e))
}

func (r Record) size() int { return len(r.Key) + len(r.Value) }

func (j *Journal) nextKey(name entity.Name, e Event) Key {
	k := Key{Stream: Events, Name: name, At: e.At, Sequence: j.sequence}
	if e.Kind == GroupDeleted || e.Kind == GroupExpired || e.Kind == GivenBack {
		k.Stream = Deletions
	}
	j.sequence++
	return k
}

func written(k Key, e Event, replacedBytes int) (Record, Written) {
	rec := Record{k.Bytes(), AppendEvent(nil, e)}
	w := Written{Key: k, Bytes: rec.size() - replacedBytes, Hint: HintOf(&e)}
	if e.IsCommit && slices.ContainsFunc(e.Changes, func(c Change) bool { return c.Before.Offset >= 0 }) {
		w.Commit = string(rec.Value)
	}
	return rec, w
}
