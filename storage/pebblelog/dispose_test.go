package pebblelog

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
)

func TestDisposableTombstones(t *testing.T) {
	o := smallOptions(vfs.NewMem())
	o.IsDisposable = func(key []byte) bool { return key[len(key)-1] == 'd' }
	b := mustOpen(t, "data", o)
	defer b.Close()
	log, durable := openShard(t, b, 0)
	for _, value := range [][]byte{[]byte("value"), nil} {
		err := log.Append([]storage.Record{
			{Key: logtest.Key(storage.Orphan, "", "d"), Value: value, Time: time.Now()},
			{Key: logtest.Key(storage.Orphan, "", "k"), Value: value, Time: time.Now()},
			{Key: logtest.Key(storage.Body, "e", "d"), Value: value, Time: time.Now()},
		})
		if err != nil {
			t.Fatal(err)
		}
		durable.Wait(t, log.End())
	}
	if err := b.Purge(0, func([]byte) bool { return false }); err != nil {
		t.Fatal(err)
	}
	var left []storage.Offset
	err := log.Read(0, func(at storage.Offset, _ storage.Record) error { left = append(left, at); return nil })
	if err != nil || fmt.Sprint(left) != "[4 5]" {
		t.Errorf("the records at %v are left: %v", left, err)
	}
}
