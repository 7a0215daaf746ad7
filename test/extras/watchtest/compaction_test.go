//go:build kafka && full

package watchtest

import (
	"bytes"
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestCompaction checks that kcoord admits what it cannot know.
func TestCompaction(t *testing.T) {
	t.Parallel()
	b := rig.StartBrokers(t, 1, brokerSettings(rig.Settings{"offsets.topic.num.partitions": "1", "log.cleaner.backoff.ms": "100"}))[0]
	filler, early := newGroup(t, b, "filler"), newGroup(t, b, "early")
	worked, reset, deleted, idle := newGroup(t, b, "worked"), newGroup(t, b, "reset"), newGroup(t, b, "deleted"), newGroup(t, b, "idle")
	early.consume(100)
	beforeReset := mark()
	early.reset(20)
	filler.compact(map[group]int{early: 1})

	n := startWatch(b)
	early.expectChanges(n)
	refusal(t, n, "offsets", "undo", early.id, "--yes")
	refusal(t, n, "offsets", "restore", early.id, "--at", beforeReset, "--yes")
	early.expectOffset(20)

	for _, g := range []group{worked, reset, deleted, idle} {
		g.consume(100)
		g.expectChanges(n)
	}
	n.Stop()
	worked.consume(200)
	reset.consume(200)
	deleted.consume(200)
	inGap := mark()
	worked.reset(50)
	worked.consume(records)
	reset.reset(20)
	deleted.delete()
	filler.compact(map[group]int{worked: 1, reset: 1, deleted: 0, idle: 1})

	n.Start()
	idle.expectChanges(n)
	worked.expectChanges(n, "gap")
	refusal(t, n, "offsets", "undo", worked.id, "--yes")
	for _, g := range []group{worked, reset} {
		rig.Expect(t, refusal(t, n, "offsets", "restore", g.id, "--at", inGap, "--yes"), "compact")
	}
	worked.expectOffset(records)
	reset.expectChanges(n, "reset 100>20", "gap")
	rig.Expect(t, reset.undo(n, 100), "Warning: .*compacted") // it had reached 200
	deleted.expectChanges(n, "gap", "group-deleted 100>")
	deleted.restore(n)
	deleted.expectOffset(100)

	worked.reset(7) // the history is exact again
	n.CrashAndRestart()
	worked.expectChanges(n, "gap", "reset 1000>7")
	worked.undo(n, records)
}

// mark returns the time as an argument for --at.
func mark() string { return time.Now().UTC().Format(time.RFC3339Nano) }

// compact runs the log cleaner until the groups have these numbers of offset records. The commits of g begin new segments.
func (g group) compact(want map[group]int) {
	g.t.Helper()
	configure := func(settings rig.Settings) {
		var changes []kadm.AlterConfig
		for name, value := range settings {
			changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
		}
		g.admin("the settings of the cleaner", func(a *kadm.Client) error {
			results, err := a.AlterTopicConfigs(g.t.Context(), changes, offsetsTopic)
			for _, r := range results {
				err = cmp.Or(err, r.Err)
			}
			return err
		})
	}
	configure(rig.Settings{"segment.ms": "100", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "0", "min.compaction.lag.ms": "0"})
	rig.Retry(g.t, "the compaction", func() error {
		g.reset(1)
		keys := g.offsetKeys()
		for other, count := range want {
			if got := bytes.Count(keys, []byte(other.id)) / 2; got != count { // a key has the group and its topic
				return fmt.Errorf("%s has %d records, not %d", other.id, got, count)
			}
		}
		return nil
	})
	configure(rig.Settings{"segment.ms": "3600000", "min.compaction.lag.ms": "3600000"})
}

// offsetKeys returns the keys of all offset records in the log, one after another.
func (g group) offsetKeys() (keys []byte) {
	g.t.Helper()
	for next := int64(0); ; {
		resp, err := rig.Ask[*kmsg.FetchResponse](g.address, &kmsg.FetchRequest{Version: 6, ReplicaID: -1, MaxBytes: 1 << 24, Topics: []kmsg.FetchRequestTopic{
			{Topic: offsetsTopic, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: next, PartitionMaxBytes: 1 << 24}}},
		}})
		rig.Check(g.t, err)
		p := resp.Topics[0].Partitions[0]
		if p.ErrorCode != 0 {
			g.t.Fatalf("fetching offset %d: error %d", next, p.ErrorCode)
		}
		next, err = new(recordbatch.Scanner).Fetches(func(b *recordbatch.Scanned) error {
			for _, r := range b.Records {
				if r.Key[1] == 1 { // the type of the record
					keys = append(keys, r.Key...)
				}
			}
			return nil
		})(p.RecordBatches, next)
		rig.Check(g.t, err)
		if next >= p.HighWatermark {
			return keys
		}
	}
}
