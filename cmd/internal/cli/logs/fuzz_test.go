package logs

import (
	"encoding/hex"
	"encoding/json"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	"github.com/kcoord/kcoord/internal/codec/recordbin/recordtest"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// FuzzRecordLine checks that each record of each topic gives a line of valid JSON.
func FuzzRecordLine(f *testing.F) {
	isAdded := map[string]bool{}
	for _, line := range recordtest.All(f) {
		if kind := line.Type + line.Case; line.Key != nil && line.Hex != nil && !isAdded[kind] {
			isAdded[kind] = true
			key, _ := hex.DecodeString(*line.Key)
			value, _ := hex.DecodeString(*line.Hex)
			f.Add(key, value)
		}
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		b, r := &logdir.Batch{Scanned: &recordbatch.Scanned{}, File: "f"}, &recordbatch.Record{Key: key, Value: value}
		for _, topic := range []string{logdir.OffsetsTopic, logdir.TransactionsTopic, "orders", ""} {
			d := decoder{topic: topic}
			for range 2 { // the second time reuses fields
				l := lines{isJSON: true}
				d.decode(b, r)
				l.record(b, r, &d.decoded)
				if !json.Valid(l.out) {
					t.Fatalf("%s: %s", topic, l.out)
				}
			}
		}
	})
}
