package pebblelog

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
)

// A step can be superseded while a read waits for another fold. The read must then return that step or a later one.
func TestLoadOfAnEntityInUse(t *testing.T) {
	b := mustOpen(t, "data", smallOptions(vfs.NewMem()))
	defer b.Close()
	log, durable := openShard(t, b, 0)
	var acknowledged atomic.Int64
	write := func() {
		if err := log.Append([]storage.Record{body("e", "k", strconv.FormatInt(acknowledged.Load()+1, 10))}); err != nil {
			t.Error(err)
		}
		durable.Wait(t, log.End())
		acknowledged.Add(1)
	}
	load := func() {
		got, want := int64(0), acknowledged.Load()
		err := log.Load([]byte("e"), func(_ storage.Offset, r storage.Record) (err error) {
			got, err = strconv.ParseInt(string(r.Value), 10, 64)
			return err
		})
		if err != nil || got < want {
			t.Errorf("Load returns step %d, but step %d was durable (error: %v)", got, want, err)
		}
	}
	scan := func() {
		got, want := int64(0), acknowledged.Load()
		err := log.ScanBodies([]string{"e"}, func(_ int, _ storage.Offset, r storage.Record) {
			got, _ = strconv.ParseInt(string(r.Value), 10, 64)
		})
		if err != nil || got < want {
			t.Errorf("ScanBodies returns step %d, but step %d was durable (error: %v)", got, want, err)
		}
	}
	for _, read := range slices.Repeat([]func(){load, scan}, 20) {
		write()
		var loading sync.WaitGroup
		b.shard(0).folding.Lock()
		loading.Go(read)
		write()
		write()
		b.shard(0).folding.Unlock()
		loading.Wait()
	}
}
