package shard_test

import (
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// harnessOf returns a harness for a shard that opens only once.
func harnessOf(m machine.Machine[ask, rec, string, string]) *harness {
	return shardtest.New(shardtest.Options[ask, rec, string, string]{
		Index: toyIndex, Codec: toyCodec{}, New: func() machine.Machine[ask, rec, string, string] { return m },
	})
}

func TestEffectWaitsForEarlierRecords(t *testing.T) {
	for _, fails := range []bool{false, true} {
		h := newHarness()
		if fails {
			h.Log.FailNext(io.ErrShortWrite, false)
		}
		h.Ask("write", ask{op: "put", box: "b", args: "x=1"})
		h.Ask("echo", ask{op: "echo", box: "b", args: "hello"})
		if len(h.Events) > 0 {
			t.Errorf("before the sync: %q", h.Events)
		}
		h.Sync()
		if slices.Contains(h.Events, "effect hello") == fails {
			t.Errorf("the write fails: %t; after the sync: %q", fails, h.Events)
		}
	}
}

func TestEvictionWaitsForRecords(t *testing.T) {
	h := newHarness()
	h.Ask("write", ask{op: "put", box: "b", args: "x=1"})
	h.Shard.Evict(h.Now.Add(time.Hour))
	if !h.Machine.Has("b") {
		t.Error("the shard has evicted a box whose record is not durable")
	}
}

// TestAppendToFailedLog lets the log refuse an append before it has reported an earlier failure.
func TestAppendToFailedLog(t *testing.T) {
	log := &failingLog{}
	h := newHarness()
	s := shard.New(shard.Options[ask, rec, string, string]{
		Backend: failingBackend{h.Log, log}, Codec: toyCodec{}, Now: func() time.Time { return h.Now }, Failed: func(error) {},
		New: func() machine.Machine[ask, rec, string, string] { return newToy() },
	})
	var got []error
	reply := func(_ string, err error) { got = append(got, err) }
	s.Do(ask{op: "put", box: "b", args: "x=1"}, reply)
	log.hasFailed = true
	s.Do(ask{op: "get", box: "b", args: "x"}, reply) // sees the lost record
	s.Do(ask{op: "put", box: "b", args: "x=2"}, reply)
	if !slices.Equal(got, []error{shard.ErrFailed, shard.ErrFailed, shard.ErrFailed}) {
		t.Errorf("the replies are %v", got)
	}
}

type failingBackend struct {
	storage.Backend
	log *failingLog
}

func (b failingBackend) Open(id storage.ShardID, durable func(storage.Offset, error)) (_ storage.Log, err error) {
	b.log.Log, err = b.Backend.Open(id, durable)
	return b.log, err
}

// failingLog loses all its records when it fails.
type failingLog struct {
	storage.Log
	hasFailed bool
}

func (l *failingLog) End() storage.Offset {
	if l.hasFailed {
		return 0
	}
	return l.Log.End()
}

func (l *failingLog) Append(recs []storage.Record) error {
	if l.hasFailed {
		return io.ErrShortWrite
	}
	return l.Log.Append(recs)
}

// atBroker is a machine whose boxes all belong to the broker.
type atBroker struct{ *toy }

func (atBroker) Admit(time.Time, ask) error { return ownership.ErrAtBroker }
func (atBroker) Owns(string) bool           { return false }

// TestRefusalIsGated checks that neither a lost write nor a deposed leader can send a client to the broker.
func TestRefusalIsGated(t *testing.T) {
	for name, delay := range map[string]func(*harness){
		"write":    func(h *harness) { h.Ask("write", ask{op: "put", box: "b", args: "x=1"}) },
		"no lease": func(h *harness) { h.Log.SetCurrent(false) },
	} {
		for _, isDeposed := range []bool{false, true} {
			h := harnessOf(atBroker{newToy()})
			want := ownership.ErrAtBroker
			if isDeposed {
				h.Log.FailNext(storage.ErrDeposed, false)
				want = shard.ErrFailed
			}
			delay(h)
			var got error
			err := h.Shard.Offer(ask{op: "get", box: "b", args: "x"}, func(_ string, err error) { got = err })
			if err != nil || got != nil {
				t.Errorf("%s: before the sync, Offer returns %v and replies %v", name, err, got)
			}
			h.Sync()
			if !errors.Is(got, want) {
				t.Errorf("%s: got %v, want %v", name, got, want)
			}
		}
	}
}

func TestReportAfterClose(t *testing.T) {
	h := newHarness()
	var got []error
	err := h.Shard.Offer(ask{op: "put", box: "b", args: "x=1"}, func(_ string, err error) { got = append(got, err) })
	h.Shard.Close()
	h.Log.Sync()
	if err != nil || !slices.Equal(got, []error{shard.ErrFailed}) {
		t.Errorf("Offer returns %v and replies %v", err, got)
	}
}

// interrupted is a machine that calls hooks while the shard is locked. They may be nil.
type interrupted struct {
	*toy
	beforeLoad, beforeUnlock func()
}

func (m *interrupted) Has(box string) bool {
	if m.beforeLoad != nil {
		m.beforeLoad()
	}
	return m.toy.Has(box)
}

func (m *interrupted) IdleSize() int {
	if m.beforeUnlock != nil {
		m.beforeUnlock()
	}
	return m.toy.IdleSize()
}

// TestReportDuringUnlock lets the log report after the holder of the lock has looked for reports.
func TestReportDuringUnlock(t *testing.T) {
	m := &interrupted{toy: newToy()}
	h := harnessOf(m)
	h.Ask("write", ask{op: "put", box: "b", args: "x=1"})
	m.beforeUnlock = h.Log.Sync
	h.Shard.Waiting()
	if len(h.Pending()) > 0 {
		t.Error("the record is durable, but its reply is still gated")
	}
}

func TestReportBeforeLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &interrupted{toy: newToy()}
		h := harnessOf(m)
		h.Ask("write", ask{op: "put", box: "b", args: "x=1"})
		m.beforeLoad = h.Log.Sync
		h.Log.OnLoad(func(string, int) error {
			synctest.Wait()
			if slices.Contains(h.Pending(), "write") {
				t.Error("a durable reply waits for the load of another box")
			}
			return nil
		})
		h.Ask("read", ask{op: "get", box: "other", args: "x"})
	})
}
