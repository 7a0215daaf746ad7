package topicids

import (
	"errors"
	"testing"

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
	if err := errors.Join(l.append("key", markValue), l.sync()); err != nil {
		t.Errorf("the next write: %v", err)
	}
}
