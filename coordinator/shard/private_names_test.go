package shard

import (
	"fmt"
	"testing"

	"github.com/kcoord/kcoord/internal/ownership"
	"github.com/kcoord/kcoord/storage"
)

// notedLog has a private record for each of 2,000 names.
type notedLog struct{ err error }

func (l notedLog) LoadOrphans(_ [][]byte, visit func(storage.Offset, storage.Record) error) error {
	for i := range 2000 {
		visit(0, storage.Record{Key: ownership.Key(fmt.Sprint("old-", i), "note")})
	}
	return l.err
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
	if got := reads(notedLog{storage.ErrCorrupt}, "new-"); got != 2000 {
		t.Errorf("only %d of 2000 names are read after a failed scan", got)
	}
}
