package coordinator

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// TestScanEqualsFetch scans groups on disk and in memory. Both must give the offsets of OffsetFetch, and the scan must
// load nothing.
func TestScanEqualsFetch(t *testing.T) {
	disk, err := pebblelog.Open(t.TempDir(), Index, pebblelog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	for _, b := range []storage.Backend{disk, newDisk(t)} {
		offset := func(id, topic string, partition int32, offset int64) state.Record {
			return state.Record{Kind: state.KindOffset, Group: id, Topic: topic, Partition: partition, Offset: state.Offset{Offset: offset, Committed: time.UnixMilli(offset)}}
		}
		legacy := func(partition int32, offset int64) state.Record {
			key := fmt.Appendf(nil, "\x00\x00\x00\x06legacy\x00\x01t\x00\x00\x00%c", partition)
			return state.Exactly(key, fmt.Appendf(make([]byte, 9), "%c%s%[1]c", offset, make([]byte, 9)))
		}
		deleted := offset("a", "t", 1, 0)
		deleted.Tombstone = true
		store(t, b, offset("a", "t", 0, 1), offset("a", "t", 1, 2), offset("a", "t", 2, 3), offset("a", "u", 0, 4), deleted)
		store(t, b, legacy(0, 1), offset("legacy", "t", 0, 2), offset("legacy", "t", 1, 3), legacy(1, 4), legacy(2, 5))
		store(t, b, state.Record{Kind: state.KindGroup, Group: "no offsets", Classic: &state.Classic{}})
		damagedKey, _, _ := new(state.Codec).Append(nil, nil, new(offset("damaged", "t", 1, 0)))
		store(t, b, offset("damaged", "t", 0, 1), state.Exactly(damagedKey, []byte{0}))
		for i := range 8 {
			var recs []state.Record
			for p := range int32(2100) { // more than one batch of Scan in a shard
				recs = append(recs, offset(fmt.Sprint("a\x00", i), "t", p, int64(i)))
			}
			store(t, b, recs...)
		}

		n := openTest(t, b)
		cold := scanAll(t, n)
		if resident := n.Stats().Resident; resident != 0 || len(cold) != 12 {
			t.Errorf("%d groups were scanned, and %d groups and offsets loaded", len(cold), resident)
		}
		for id, got := range cold {
			fetched := do[*kmsg.OffsetFetchResponseGroup](t, n, group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: id}})
			var want []entity.Offset
			for _, topic := range fetched.Topics {
				for _, p := range topic.Partitions {
					want = append(want, entity.Offset{Topic: topic.Topic, Partition: p.Partition, Offset: p.Offset, Committed: p.Offset})
				}
			}
			if got.IsUnreadable != (id == "damaged") || !got.IsUnreadable && !slices.Equal(got.Offsets, want) {
				t.Errorf("%q: %+v, not %v", id, got, want)
			}
			// Some groups are in memory by now, and the others on disk.
			if !maps.EqualFunc(cold, scanAll(t, n), func(a, b group.Scanned) bool {
				return a.IsUnreadable == b.IsUnreadable && (a.IsUnreadable || slices.Equal(a.Offsets, b.Offsets))
			}) {
				t.Errorf("the scan has changed after %q was loaded", id)
			}
		}
		n.Close()
		if err := n.ScanGroups(0, func(group.Scanned) {}); err == nil {
			t.Error("a closed node was scanned")
		}
	}
}

// store appends records of one group to the log of its shard, and waits until they are durable.
func store(t *testing.T, b storage.Backend, recs ...state.Record) {
	t.Helper()
	durable := make(chan error, 1)
	log, err := b.Open(ShardOf(recs[0].Group, 4), func(_ storage.Offset, err error) { durable <- err })
	if err != nil {
		t.Fatal(err)
	}
	encoded := make([]storage.Record, len(recs))
	for i := range recs {
		encoded[i].Key, encoded[i].Value, _ = new(state.Codec).Append(nil, nil, &recs[i])
	}
	if err = log.Append(encoded); err == nil {
		err = <-durable
	}
	if err != nil {
		t.Fatal(err)
	}
}

func scanAll(t *testing.T, n *Node) map[string]group.Scanned {
	t.Helper()
	all := map[string]group.Scanned{}
	for shard := range int(n.Partitions()) {
		err := n.ScanGroups(shard, func(g group.Scanned) {
			if _, isTwice := all[g.ID]; isTwice {
				t.Errorf("%q was visited twice", g.ID)
			}
			g.Offsets = slices.Clone(g.Offsets)
			all[g.ID] = g
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}
