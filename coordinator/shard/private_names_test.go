package shard

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/kcoord/kcoord/coordinator/internal/namefilter"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// notedLog has a private record for each of 2,000 names.
type notedLog struct {
	storage.OrphanReader
	err error
}

func (l notedLog) LoadOrphans(_ [][]byte, visit func(storage.Offset, storage.Record) error) error {
	for i := range 2000 {
		visit(0, storage.Record{Key: ownership.Key(fmt.Sprint("old-", i), "note")})
	}
	return l.err
}

// keyLog has a record for each key, and counts its visits.
type keyLog map[string]int

func (l keyLog) LoadOrphans(prefixes [][]byte, visit func(storage.Offset, storage.Record) error) error {
	for _, prefix := range prefixes {
		for key := range l {
			if bytes.HasPrefix([]byte(key), prefix) {
				l[key]++
				visit(0, storage.Record{Key: []byte(key)})
			}
		}
	}
	return nil
}

func (keyLog) ScanOrphans(_, _ []byte, _ func(storage.Offset, storage.Record) error) error {
	return errors.ErrUnsupported
}

// A client waits for the scan, and the history can be most of a shard.
func TestScanOfNamesSkipsTheHistory(t *testing.T) {
	const event = history.KeyPrefix + "event"
	move, _ := ownership.Move{}.Record("moving")
	log := keyLog{event: 0, string(move): 0, string(ownership.Key("noted", "note")): 0}
	var names privateNames
	for range namefilter.ScanAfter {
		names.mayHave(log, "new")
	}
	for id, want := range map[string]bool{"moving": true, "noted": true, "new": false} {
		if got := names.mayHave(log, id); got != want {
			t.Errorf("%s is read: %t, want %t", id, got, want)
		}
	}
	if log[event] > 0 {
		t.Error("the scan has read the history")
	}
}

func TestNewNamesNeedNoRead(t *testing.T) {
	reads := func(log notedLog, prefix string) (count int) {
		var names privateNames
		for i := range 2000 {
			if names.mayHave(log, fmt.Sprint(prefix, i)) {
				count++
			}
		}
		return count
	}
	if got := reads(notedLog{}, "new-"); got > 250 {
		t.Errorf("%d of 2000 new names are read", got)
	}
	if got := reads(notedLog{}, "old-"); got != 2000 {
		t.Errorf("only %d of 2000 names with records are read", got)
	}
	if got := reads(notedLog{err: storage.ErrCorrupt}, "new-"); got != 2000 {
		t.Errorf("only %d of 2000 names are read after a failed scan", got)
	}
}
