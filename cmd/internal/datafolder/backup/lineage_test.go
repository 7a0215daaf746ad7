package backup

import (
	"bytes"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// saveAfter returns a backup of a new log. Each letter is a step: l and L write the ledger at two different times, w writes
// another record, and m and M each mark the log with their own key.
func saveAfter(t *testing.T, steps string) *Description {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	b, err := pebblelog.Open("data", coordinator.Index, pebblelog.Options{FS: vfs.NewMem(), MemTableBytes: 1 << 20, CacheBytes: 1 << 20})
	check(err)
	defer b.Close()
	marker := NewMarker(b)
	for _, step := range steps {
		r := storage.Record{Key: []byte("kcoord.key"), Value: []byte(`{"format":1,"metadata.version":"4.4-IV2"}`), Time: time.Unix(int64(step), 0)}
		switch step {
		case 'l', 'L':
			check(wait.Store(t.Context(), b.Open, upgrade.LedgerShard, []storage.Record{r}))
		case 'w':
			check(wait.Store(t.Context(), b.Open, 0, []storage.Record{r}))
		default:
			marker.key = []byte(markPrefix + string(step))
			check(marker.Mark(t.Context()))
		}
	}
	var file bytes.Buffer
	w, err := NewWriter(&file)
	check(err)
	check(b.Export(w.Add, func(int) {}))
	last := steps[len(steps)-1]
	_, err = w.Finish(Source{Shards: 1, TxnShards: 1, IsMarked: last == 'm' || last == 'M'})
	check(err)
	d, err := Verify(&file)
	check(err)
	return &d
}

func TestContinues(t *testing.T) {
	for _, c := range []struct {
		name, older, newer string
		want               bool
	}{
		{"the next save", "lwm", "lwmwm", true},
		{"a save after a restore and a start", "lwm", "lwmLM", true},
		{"a newer backup", "lwmm", "lwm", false},
		{"other data", "lwm", "LwwwM", false},
		{"a copy from before the save, with more records", "lwmwm", "lwmwwwMMM", false},
		{"no mark, and the same ledger", "lw", "lwwm", true},
		{"no mark, and other data", "lw", "Lwwm", false},
		{"no mark, and a restore", "lww", "lwLwwm", false},
		{"no mark, and fewer records", "lww", "lwm", false},
		{"no mark, and no ledger", "w", "wwm", false},
	} {
		if got := saveAfter(t, c.newer).Continues(saveAfter(t, c.older)); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}
