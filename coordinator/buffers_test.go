package coordinator

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestLargeCommitsLeaveNoBuffers sends the largest possible commits to every shard and deletes their groups. The shards
// and the log must not keep the memory that the commits needed.
func TestLargeCommitsLeaveNoBuffers(t *testing.T) {
	const shards = 100
	b, err := pebblelog.Open(t.TempDir()+"/data", Index, pebblelog.Options{MemTableBytes: 4 << 20, CacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	n, err := Open(Options{Backend: b, Shards: shards, Log: zerolog.Nop(), Group: group.Config{MetadataMaxChars: 4096, Retention: time.Hour}})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	groups := make([]string, shards) // the id of one group for each shard
	for i, left := 0, shards; left > 0; i++ {
		id := fmt.Sprint("g", i)
		if at := ShardOf(id, shards); groups[at] == "" {
			groups[at] = id
			left--
		}
	}
	heap := func() uint64 {
		runtime.GC()
		runtime.GC() // the second run empties the pools
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	metadata := strings.Repeat("x", 4096)
	for _, id := range groups {
		do[*kmsg.OffsetCommitResponse](t, n, commit(id, "t", 1))
	}
	before := heap()
	for range slow.Pick(1, 3) {
		for _, id := range groups {
			large := commit(id, "t", 1)
			for p := range int32(250) {
				large.Topics[0].Partitions = append(large.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Metadata: &metadata})
			}
			if code := do[*kmsg.OffsetCommitResponse](t, n, large).Topics[0].Partitions[0].ErrorCode; code != 0 {
				t.Fatalf("code %d", code)
			}
			do[group.GroupDeleted](t, n, group.Delete{Group: id})
		}
	}
	if after := heap(); after > before+shards<<18 {
		t.Errorf("the heap grew from %d to %d MB", before>>20, after>>20)
	}
}
