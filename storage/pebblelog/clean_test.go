package pebblelog

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
)

// TestCleanerRests queues five shards. It counts their cleanings until the middle of the second rest.
func TestCleanerRests(t *testing.T) {
	const (
		cleaningTime = 100 * time.Millisecond
		due          = 1000 // the bytes after which a shard needs a cleaning
	)
	for name, c := range map[string]struct {
		written, disposed int64 // of the last shard
		cleanings         int64
	}{
		"nothing is urgent":                {due + 1, 0, 2},
		"the last shard has fallen behind": {due * (maxCleaningBacklog + 1), 0, 5},
		"the last shard has shrunk":        {0, due, 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := noFoldOptions(vfs.NewMem())
			o.CleanBytes = due
			o.Now = func() time.Time { // each cleaning calls it once
				time.Sleep(cleaningTime)
				return time.Now()
			}
			b := mustOpen(t, "data", o)
			queue := func(id storage.ShardID, written, disposed int64) {
				openShard(t, b, id)
				s := b.shard(id)
				s.folding.Lock()
				defer s.folding.Unlock()
				s.meta.written, s.disposed = written, disposed
				b.queueClean(s)
			}
			for id := range storage.ShardID(4) {
				queue(id, due+1, 0)
			}
			queue(4, c.written, c.disposed)
			time.Sleep(2*cleaningTime + restPerCleaning*cleaningTime*3/2)
			if got := b.counts.cleans.count.Load(); got != c.cleanings {
				t.Errorf("%s: %d cleanings, want %d", name, got, c.cleanings)
			}
			began := time.Now()
			if err := b.Close(); err != nil || time.Since(began) >= cleaningTime {
				t.Errorf("%s: Close has waited for %v: %v", name, time.Since(began), err)
			}
		})
	}
}
