package history

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/ownership"
)

// RepeatWindow is how long after Key.At a machine may overwrite the record of an event, to count its repetitions. Nobody
// else may rewrite or delete the record until then.
const RepeatWindow = 10 * time.Second

const (
	// separateRepeats is how many equal events get their own records in one RepeatWindow.
	separateRepeats = 4
	// maxRuns and maxRunBytes limit a Journal's memory.
	maxRuns     = 32
	maxRunBytes = 16 << 10
)

// Journal turns the exact events of one shard into records. It is soft state of a machine, and deterministic.
type Journal struct {
	sequence uint64
	runs     []run // oldest first
}

// run is a series of events that differ only in their times and positions.
type run struct {
	key   Key // of the latest record
	event Event
	bytes int
	began time.Time
	count int
}

// Begin sets the next sequence number to the end of the shard's log. So no key repeats after a restart.
func (j *Journal) Begin(end int64) { j.sequence = uint64(end) }

// Add returns the record of an event, and the effect that reports it. The id must not exceed MaxID.
func (j *Journal) Add(name ownership.Name, e Event) (Record, Written) {
	if len(e.Changes) > 0 { // a later event must not be counted in a record that begins before this one
		j.runs = slices.DeleteFunc(j.runs, func(r run) bool { return r.key.Name == name })
	}
	return written(j.nextKey(name, e), e, 0)
}

// Repeat is like Add, for events that a client can cause in a tight loop. After a few events with the same kind, actor,
// detail and partitions, it overwrites the latest record until RepeatWindow ends. That record has the positions before
// its first event, and those after its latest one. Repeat keeps e.
func (j *Journal) Repeat(name ownership.Name, e Event) (Record, Written) {
	j.runs = slices.DeleteFunc(j.runs, func(r run) bool { return e.At.Sub(r.began) >= RepeatWindow || e.At.Before(r.event.At) })
	i := slices.IndexFunc(j.runs, func(r run) bool { return r.key.Name == name && isRepetition(&r.event, &e) })
	r := run{began: e.At}
	if i >= 0 {
		r = j.runs[i]
		j.runs = slices.Delete(j.runs, i, i+1)
	}
	if r.count++; r.count <= separateRepeats {
		r.key, r.bytes = j.nextKey(name, e), 0
	} else {
		e.Count = r.count - separateRepeats + 1
		for i := range e.Changes {
			e.Changes[i].Before = r.event.Changes[i].Before
		}
	}
	rec, w := written(r.key, e, r.bytes)
	if r.event, r.bytes = e, r.bytes+w.Bytes; r.bytes <= maxRunBytes {
		j.runs = append(slices.Delete(j.runs, 0, max(len(j.runs)+1-maxRuns, 0)), r)
	}
	return rec, w
}

func isRepetition(a, b *Event) bool {
	return a.Kind == b.Kind && a.By == b.By && a.Detail == b.Detail &&
		slices.EqualFunc(a.Changes, b.Changes, func(a, b Change) bool { return a.Topic == b.Topic && a.Partition == b.Partition })
}

func (j *Journal) nextKey(name ownership.Name, e Event) Key {
	k := Key{Stream: Events, Name: name, At: e.At, Sequence: j.sequence}
	if e.Kind == GroupDeleted || e.Kind == GroupExpired {
		k.Stream = Deletions
	}
	j.sequence++
	return k
}

func written(k Key, e Event, replacedBytes int) (Record, Written) {
	rec := Record{k.Bytes(), AppendEvent(nil, e)}
	return rec, Written{k, len(rec.Key) + len(rec.Value) - replacedBytes}
}
