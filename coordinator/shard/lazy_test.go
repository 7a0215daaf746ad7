package shard_test

import (
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/kcoord/kcoord/coordinator/shard"
)

// doLazily returns the errors that the request's reply has got so far.
func doLazily(h *harness, req ask) *[]error {
	var got []error
	h.Shard.DoLazily(req, func(_ string, err error) { got = append(got, err) })
	return &got
}

func TestReadWaitsForLazyRecordAndStartsItsSync(t *testing.T) {
	h := newHarness()
	h.Log.DelayLazy()
	got := doLazily(h, ask{op: "put", box: "b", args: "x=1"})
	h.Sync()
	if !slices.Equal(*got, []error{nil}) || h.Durable > 0 {
		t.Fatalf("the replies are %v, and %d records are durable", *got, h.Durable)
	}
	h.Ask("read", ask{op: "get", box: "b", args: "x"})
	if len(h.Pending()) == 0 {
		t.Error("a reply shows a lazy record that is not durable")
	}
	h.Sync()
	if len(h.Pending()) > 0 {
		t.Error("the read has not started the sync")
	}
}

// The log promises an order only for lazy records. So a reply without records must wait for those that it has seen.
func TestLazyRequestWithoutRecordsIsGated(t *testing.T) {
	h := newHarness()
	h.Ask("write", ask{op: "put", box: "b", args: "x=1"})
	got := doLazily(h, ask{op: "get", box: "b", args: "x"})
	if len(*got) > 0 {
		t.Error("the reply has not waited")
	}
	h.Sync()
	if !slices.Equal(*got, []error{nil}) {
		t.Errorf("the replies are %v", *got)
	}
}

func TestFailedLazyAppendFailsItsRequest(t *testing.T) {
	h := newHarness()
	h.Log.FailNext(io.ErrShortWrite, false)
	if got := *doLazily(h, ask{op: "put", box: "b", args: "x=1"}); len(got) != 1 || !errors.Is(got[0], shard.ErrFailed) {
		t.Errorf("the replies are %v", got)
	}
}
