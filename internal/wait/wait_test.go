package wait

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		began, backoff := time.Now(), Backoff{Pause: time.Second, Max: 5 * time.Second}
		var woken []time.Duration
		for backoff.Sleep(ctx) == nil {
			woken = append(woken, time.Since(began))
		}
		if got, want := fmt.Sprint(woken, time.Since(began)), "[1s 3s 7s 12s 17s] 20s"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if Sleep(ctx, 0) == nil {
			t.Error("a loop without a pause would outlast its context")
		}
	})
}

func TestReply(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	if n, err := Reply(ctx, func(reply func(int, error)) { reply(7, io.EOF) }); n != 7 || !errors.Is(err, io.EOF) {
		t.Errorf("an immediate reply: got %d, %v", n, err)
	}
	cancel()
	var late func(int, error)
	if _, err := Reply(ctx, func(reply func(int, error)) { late = reply }); !errors.Is(err, context.Canceled) {
		t.Errorf("no reply: got %v", err)
	}
	late(7, nil) // must not block
}
