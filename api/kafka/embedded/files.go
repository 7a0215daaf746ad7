package embedded

import (
	"encoding/json"
	"errors"
	"math"
	"os"

	"github.com/kcoord/kcoord/storage/recordbatch"
)

// seqWindows is kfake's file with the latest batches of each producer.
type seqWindows struct {
	Version int         `json:"version"`
	Windows []seqWindow `json:"windows"`
}

type seqWindow struct {
	PID     int64       `json:"pid"`
	Topic   string      `json:"topic"`
	Part    int32       `json:"partition"`
	Entries [5]seqEntry `json:"entries"`
	Count   uint8       `json:"count"`
	At      uint8       `json:"at"`
	Epoch   int16       `json:"epoch"`
	Seen    bool        `json:"seen"`
	NextSeq int32       `json:"next_seq"`
}

type seqEntry struct {
	FirstSeq int32 `json:"first_seq"`
	NextSeq  int32 `json:"next_seq"`
	Offset   int64 `json:"offset"`
}

// add stores a batch that kfake has accepted. It does the same as kfake's own pushAndValidate.
func (w *seqWindow) add(b *recordbatch.Batch) {
	if !w.Seen || b.ProducerEpoch != w.Epoch {
		*w = seqWindow{Seen: true, Epoch: b.ProducerEpoch}
	}
	w.NextSeq = int32((int64(b.BaseSequence) + int64(b.Count)) % math.MaxInt32)
	w.Entries[w.At] = seqEntry{b.BaseSequence, w.NextSeq, b.BaseOffset}
	w.At = (w.At + 1) % 5
	w.Count = min(w.Count+1, 5)
}

func readJSON(file string, into any) (found bool, err error) {
	b, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, json.Unmarshal(b, into)
}

// writeJSON replaces a file. It does not sync, so a power failure can lose the change.
func writeJSON(file string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := os.WriteFile(file+".tmp", b, 0o644); err != nil {
		return err
	}
	return os.Rename(file+".tmp", file)
}
