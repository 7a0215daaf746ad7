package cli

import (
	"strings"
	"testing"
	"time"
)

func TestOnlyUntilMayBeInTheFuture(t *testing.T) {
	now := time.Date(2026, 9, 1, 5, 0, 0, 0, time.UTC)
	const want = `--at "09:30": 2026-09-01T09:30:00.000Z is in the future`
	if _, err := ParsePast("--at", "09:30", now); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
	if _, err := ParsePast("--until", "09:30", now); err != nil {
		t.Error(err)
	}
}

func TestDescribeTime(t *testing.T) {
	now := time.Date(2026, 9, 1, 16, 5, 0, 0, time.FixedZone("CEST", 7200))
	for want, now := range map[string]time.Time{
		"2026-09-01T12:00:00.000Z (14:00 CEST, 2h05m ago)": now, "2026-09-01T12:00:00.000Z (2h05m ago)": now.UTC(),
	} {
		if got := DescribeTime(1788264000000, now); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
