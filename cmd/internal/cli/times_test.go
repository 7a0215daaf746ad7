package cli

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// skewedNode is a kcoord whose clock is ahead by some time.
type skewedNode time.Duration

func (ahead skewedNode) DescribeNode(context.Context, *adminpb.DescribeNodeRequest, ...grpc.CallOption) (*adminpb.DescribeNodeResponse, error) {
	return &adminpb.DescribeNodeResponse{NowMs: time.Now().Add(time.Duration(ahead)).UnixMilli()}, nil
}

func TestRelativeRecordTimeCountsFromTheEarlierClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		date := time.Now().Add(-time.Hour).Format(time.RFC3339)
		for _, c := range []struct {
			value       string
			ahead, want time.Duration
		}{{"1h", -time.Minute, 61 * time.Minute}, {"1h", time.Minute, time.Hour}, {date, -time.Minute, time.Hour}} {
			at, err := API{NodeClient: skewedNode(c.ahead)}.ParseRecordTime(t.Context(), "--to-datetime", c.value)
			if got := time.Since(at); got != c.want || err != nil {
				t.Errorf("%+v: got %v ago, %v", c, got, err)
			}
		}
	})
}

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
