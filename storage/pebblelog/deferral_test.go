package pebblelog

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/diskspace/diskspacetest"
	"github.com/kcoord/kcoord/storage"
)

// TestDeferral lets entities take turns whose steps together exceed the limit of the tail. With room for all of them,
// they write no rows until they are idle or loaded.
func TestDeferral(t *testing.T) {
	const entities, rounds = 100, 5
	for _, room := range []int64{entities, entities / 10} {
		fs := vfs.NewCrashableMem()
		o := smallOptions(fs)
		o.FoldBytes, o.FoldTotalBytes, o.DeferredBytes = 3000, 3000, room*minCharge
		b := mustOpen(t, "data", o)
		log, durable := openShard(t, b, 0)
		for i := range entities * rounds {
			name, value := fmt.Sprint("e", i%entities), fmt.Sprint(i/entities)
			durable.Append(t, log, []storage.Record{body(name, "a", value), body(name, "b", value)})
			durable.Wait(t, log.End())
		}
		s := b.shard(0)
		rows := func() int {
			live, _, err := s.liveOffsets(log.End(), 0, nil)
			if err != nil {
				t.Fatal(err)
			}
			return len(live)
		}
		if got := rows(); (got == 0) != (room == entities) || b.tailsExceed(maxExcess*o.FoldTotalBytes+minCharge) {
			t.Errorf("room for %d: %d rows, %d bytes are charged", room, got, b.tails.charged.Load())
		}
		check := func(log storage.Log, entity int) {
			t.Helper()
			var got string
			err := log.Load(fmt.Append(nil, "e", entity), func(_ storage.Offset, r storage.Record) error {
				got += string(r.Value)
				return nil
			})
			if err != nil || got != "44" {
				t.Fatalf("room for %d: e%d has %q, error %v", room, entity, got, err)
			}
		}
		check(log, 9)
		if room == entities && rows() != 20 {
			t.Errorf("the load of the tenth entity has written %d rows", rows())
		}

		o.FS = fs.CrashClone(vfs.CrashCloneCfg{})
		crashed := mustOpen(t, "data", o)
		again, _ := openShard(t, crashed, 0)
		for i := range entities {
			check(again, i)
		}

		b.foldOld()
		b.foldOld()
		if room == entities && (rows() != 2*entities || b.Stats().Tail != 0 || b.tails.charged.Load() != 0) {
			t.Errorf("when idle: %d rows, %d bytes in the tail, %d are charged", rows(), b.Stats().Tail, b.tails.charged.Load())
		}
		for _, b := range []*Backend{b, crashed} {
			if err := b.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// TestDeferralWithBusyNeighbor lets a busy entity leave superseded batches between the deferred ones. They exceed the fixed
// limit, but must not turn the others into rows.
func TestDeferralWithBusyNeighbor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := noFoldOptions(vfs.NewMem())
		o.FoldTotalBytes, o.DeferredBytes = 1000, 1<<20
		b := mustOpen(t, "data", o)
		defer b.Close()
		log, durable := openShard(t, b, 0)
		for i := range 100 {
			for _, r := range []storage.Record{body(fmt.Sprint("e", i), "a", strings.Repeat("v", 500)), body("busy", "a", "v")} {
				durable.Append(t, log, []storage.Record{r})
				synctest.Wait()
			}
		}
		if rows, due := b.Stats().Rows, b.tails.due.Load(); rows != 0 || due <= o.FoldTotalBytes {
			t.Errorf("%d rows, and %d superseded bytes", rows, due)
		}
	})
}

// TestDeferralShrinksWithTheDisk checks that the tails are folded while the disk still has room for their rows.
func TestDeferralShrinksWithTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := diskspacetest.New(t.Context(), 16<<20)
		b := mustOpen(t, "data", Options{FS: vfs.NewMem(), Space: disk.Disk, DeferredBytes: 1 << 30})
		defer b.Close()
		log, durable := openShard(t, b, 0)
		add := func() (charged int64) {
			durable.Append(t, log, []storage.Record{body(fmt.Sprint("e", log.End()), "a", strings.Repeat("v", int(disk.Unit())))})
			synctest.Wait()
			return b.tails.charged.Load()
		}
		for range 9 {
			add()
		}
		if charged := add(); charged < 10*disk.Unit() {
			t.Errorf("with ample space, only %d bytes are deferred", charged)
		}
		disk.Fill(diskspace.Short)
		if charged := add(); charged > 8*disk.Unit() {
			t.Errorf("with little space, %d bytes are deferred", charged)
		}
	})
}

// TestFoldIgnoresLaterSteps lets a step replace records while a fold of the whole tail waits. The fold must keep the
// old records, because it ends before the new ones. Otherwise a downgrade or a backup would miss both.
func TestFoldIgnoresLaterSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := mustOpen(t, "data", noFoldOptions(vfs.NewMem()))
		defer b.Close()
		log, durable := openShard(t, b, 0)
		commit := func(recs ...storage.Record) {
			durable.Append(t, log, recs)
			durable.Wait(t, log.End())
		}
		commit(body("e", "a", "first"))
		commit(body("e", "b", "first"), body("e", "c", "first"))
		for range maxFolds {
			b.foldSlots <- struct{}{}
		}
		done := make(chan error)
		go func() { done <- b.shard(0).fold() }()
		synctest.Wait()
		commit(body("e", "a", "second"), body("e", "b", "second"))
		for range maxFolds {
			<-b.foldSlots
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if rows, _, err := b.shard(0).liveOffsets(log.End(), 0, nil); err != nil || len(rows) != 3 {
			t.Errorf("the rows have the offsets %v, error %v", rows, err)
		}
	})
}
