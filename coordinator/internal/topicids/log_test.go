package topicids

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
	"github.com/kcoord/kcoord/storage/memlog"
)

func TestSyncReportsAWriteThatHasAlreadyFailed(t *testing.T) {
	backend := memlog.NewManual(logtest.Index)
	var l topicLog
	if err := l.open(backend); err != nil {
		t.Fatal(err)
	}
	backend.FailNext(errors.New("no space"), false)
	if err := l.append("key", markValue); err != nil {
		t.Fatal(err)
	}
	backend.Sync()
	if l.sync() == nil {
		t.Error("the lost record counts as durable")
	}
	err := l.append("key", markValue)
	backend.Sync()
	if err := errors.Join(err, l.sync()); err != nil {
		t.Errorf("the next write: %v", err)
	}
}

func TestSyncReportsARefusedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := memlog.New(logtest.Index)
		defer backend.Close()
		var l topicLog
		if err := l.open(backend); err != nil {
			t.Fatal(err)
		}
		backend.Open(topicShard, func(storage.Offset, error) {}) // fences the log
		l.append("key", markValue)
		if err := l.sync(); !errors.Is(err, storage.ErrClosed) {
			t.Errorf("after a refused write: %v", err)
		}
		if err := errors.Join(l.append("key", markValue), l.sync()); err != nil {
			t.Errorf("the next write: %v", err)
		}
		if err := errors.Join(l.reopen(), l.sync()); err != nil {
			t.Errorf("without new records: %v", err)
		}
	})
}
