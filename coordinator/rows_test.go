//go:build heavy

package coordinator

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// openDefaultLog returns a log in memory with the sizes that kcoord serve uses.
func openDefaultLog(t *testing.T, fs vfs.FS, dir string) *pebblelog.Backend {
	b, err := pebblelog.Open(dir, Index, pebblelog.Options{FS: fs, IsDisposable: IsDisposable, DeferredBytes: 192 << 20})
	noError(t, err)
	t.Cleanup(func() { noError(t, b.Close()) })
	return b
}

// TestRowsOfManyGroups lets each group commit once a second, with the mirror and the history. Few offsets may become rows of
// the key table, and a crash must lose none.
func TestRowsOfManyGroups(t *testing.T) {
	const groups, partitions, rounds, mostRows = 20_000, 10, 4, 0.2
	synctest.Test(t, func(t *testing.T) {
		broker := openTest(t, openDefaultLog(t, vfs.NewMem(), "data"))
		defer broker.Close()
		fs := vfs.NewMem()
		log := openDefaultLog(t, fs, "data")
		o := Options{
			Backend: log, Shards: 50, TxnShards: 1, Log: zerolog.Nop(), IdleMemory: 1 << 30,
			Group:   group.Config{MetadataMaxChars: 4096, Retention: time.Hour, RetentionCheckInterval: time.Hour},
			History: HistoryConfig{Enabled: true, Retention: time.Hour, MaxBytes: 1 << 30, SampleInterval: time.Second},
			Cluster: func() (cluster.Sender, func()) { return mirrorTarget{t, broker}, func() {} },
		}
		n, err := Open(o)
		noError(t, err)
		defer n.Close()
		n.ConfigureMirror(MirrorConfig{Enabled: true, Interval: time.Second, Rate: 250})

		rng, round := rand.New(rand.NewPCG(1, 0)), 0
		offsets := make([][partitions]int64, groups)
		run := func(rounds int, isSent func(partition int) bool) {
			for range rounds {
				for g := range offsets {
					c := commit(fmt.Sprint("group-", g), "orders", 0)
					sent := &c.Topics[0]
					sent.Partitions = make([]kmsg.OffsetCommitRequestTopicPartition, 0, partitions)
					for p := range partitions {
						if isSent(p) {
							offsets[g][p] += 100_000 + rng.Int64N(100_000)
							sent.Partitions = append(sent.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: int32(p), Offset: offsets[g][p]})
						}
					}
					do[any](t, n, c)
					synctest.Wait() // for the folds
				}
				round++
				<-time.After(time.Second)
			}
		}
		all := func(int) bool { return true }
		run(rounds, all) // the first commits have events, and the mirror's first sweep folds everything
		for _, shape := range []struct {
			name   string
			isSent func(int) bool
		}{
			{"the same partitions", all},
			{"two members", func(p int) bool { return p%2 == round%2 }},
			{"changed partitions", func(int) bool { return rng.IntN(5) > 0 }},
		} {
			run(rounds, shape.isSent) // fills the tail with this shape
			before := log.Stats()
			run(rounds, shape.isSent)
			after := log.Stats()
			rows := float64(after.Rows-before.Rows) / (groups * rounds)
			t.Logf("%s: %.3f rows for a commit", shape.name, rows)
			if rows > mostRows || after.Tail > before.Tail*5/4 {
				t.Errorf("%s: %.2f rows for a commit, while the tail went from %d to %d bytes", shape.name, rows, before.Tail, after.Tail)
			}
		}
		if n.MirrorStats().Writes == 0 || n.HistoryStats().Bytes == 0 {
			t.Error("the mirror or the history has not run")
		}

		_, err = log.Checkpoint("copy") // has the tails, as after a crash
		noError(t, err)
		o.Backend = openDefaultLog(t, fs, "copy")
		restarted, err := Open(o)
		noError(t, err)
		defer restarted.Close()
		for g, want := range offsets {
			var got []int64
			fetch := group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: fmt.Sprint("group-", g), MemberEpoch: -1}}
			for _, p := range do[*kmsg.OffsetFetchResponseGroup](t, restarted, fetch).Topics[0].Partitions {
				got = append(got, p.Offset)
			}
			if !slices.Equal(got, want[:]) {
				t.Fatalf("group %d has %v after the crash, want %v", g, got, want)
			}
		}
	})
}
