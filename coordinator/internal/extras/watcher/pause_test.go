package watcher

import (
	"testing"
	"time"
)

func TestOneSlowPollDelaysLittle(t *testing.T) {
	pause := nextPause(pollInterval, 30*time.Second)
	if pause != 15*time.Second {
		t.Errorf("after one slow poll: %s", pause)
	}
	for range 10 {
		pause = nextPause(pause, 30*time.Second)
	}
	if pause != 5*time.Minute {
		t.Errorf("after many: %s", pause)
	}
}
