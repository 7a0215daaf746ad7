package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/config/timearg"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// clockSkew is how far the clock of this machine may be behind the clock from which a time was copied.
const clockSkew = 5 * time.Second

// ParseTime parses the value of a flag that takes a time. It refuses a time in the future, except for --until. Such a time is
// usually a mistake: the user has typed a local time without its zone, and it was read as UTC.
func ParseTime(flag, value string, now time.Time) (time.Time, error) {
	at, err := timearg.Parse(value, now)
	switch {
	case err != nil:
		return at, usererror.Errorf("%s: %w", flag, err)
	case at.After(now.Add(clockSkew)) && flag != "--until":
		return at, usererror.Errorf("%s %q: %s is in the future: it is %s now, and times without a zone are in UTC",
			flag, value, FormatTime(at.UnixMilli()), FormatTime(now.UnixMilli()))
	}
	return at, nil
}

// ParsePast is like ParseTime, but returns milliseconds since 1970. The result is at least 1, because 0 means "no time" in
// requests.
func ParsePast(flag, value string, now time.Time) (millis int64, _ error) {
	at, err := ParseTime(flag, value, now)
	return max(at.UnixMilli(), 1), err
}

// EarlierNow returns the current time by this machine's clock or by the kcoord server's, whichever is earlier. An offset reset
// such as "one hour back" counts from this time. If one of the two clocks is wrong, the reset may go back too far, but it skips
// no record.
func (a API) EarlierNow(ctx context.Context) (time.Time, error) {
	now := time.Now()
	node, err := Call(ctx, a.DescribeNode, &adminpb.DescribeNodeRequest{})
	if ms := node.GetNowMs(); ms != 0 && ms < now.UnixMilli() {
		now = time.UnixMilli(ms)
	}
	return now, err
}

// ParseRecordTime is like ParseTime, for a time that is compared with the timestamps of records. A relative time counts back from
// EarlierNow. A full date is not adjusted to any clock, because the timestamps come from the producers' clocks.
func (a API) ParseRecordTime(ctx context.Context, flag, value string) (time.Time, error) {
	at, err := ParseTime(flag, value, time.Now())
	if err != nil {
		return at, err
	}
	now, err := a.EarlierNow(ctx)
	if other, parseErr := timearg.Parse(value, now); parseErr == nil && other.Before(at) {
		at = other
	}
	return at, err
}

// DescribeTime shows how a typed time was understood, such as "2026-09-01T12:00:00.000Z (14:00 CEST, 2h05m ago)". The local time
// is in the zone of the argument now.
func DescribeTime(millis int64, now time.Time) string {
	at := time.UnixMilli(millis).In(now.Location())
	var remarks []string
	if _, offset := at.Zone(); offset != 0 {
		remarks = append(remarks, at.Format("15:04 MST"))
	}
	remarks = append(remarks, FormatLagTime(new(max(now.Sub(at).Round(time.Second).Seconds(), 0)))+" ago")
	return fmt.Sprintf("%s (%s)", FormatTime(millis), strings.Join(remarks, ", "))
}
