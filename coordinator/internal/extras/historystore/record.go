package historystore

import (
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// record is a stored record of the history.
type record struct {
	history.Key
	value []byte
}

// recentKey returns the key of a group's recent samples.
func recentKey(name entity.Name) history.Key {
	return history.Key{Stream: recentSamples, Name: name, At: time.UnixMilli(0).UTC()}
}

// diskSize estimates the size of a record on disk from the combined size of its key and value. The log and the key table each
// store a copy.
func diskSize(bytes int) int64 {
	const overhead = 100
	return int64(2*bytes + overhead)
}

func (r *record) size() int64 {
	const keyWithoutID = len(history.KeyPrefix) + 20
	return diskSize(keyWithoutID + len(r.ID) + len(r.value))
}

func sizeOf(records []record) (size int64) {
	for i := range records {
		size += records[i].size()
	}
	return size
}

// header returns the record's chunk. If the record is a single event, or a chunk that this release cannot read, isChunk is false.
// The result then describes one entry, with the time from the record's key.
func (r *record) header() (c chunk, isChunk bool) {
	if hasChunks(r.Stream) {
		if c, ok := parseChunk(r.value); ok {
			return c, true
		}
	}
	return chunk{count: 1, first: r.At.UnixMilli(), last: r.At.UnixMilli()}, false
}

// appendEvents appends the record's events to all. The record must hold events, and not samples.
func (r *record) appendEvents(all []event) []event {
	if !hasChunks(r.Stream) {
		return append(all, event{r.At.UnixMilli(), r.Sequence, r.value, r.Stream == history.Deletions})
	}
	c, _ := r.header()
	return c.appendEvents(all)
}
