package cli

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// ParsePast parses the value of a flag that is either a time or a duration before now, like 90m or "2d ago". It returns
// milliseconds since 1970, and at least 1, because 0 means "no time" in requests.
func ParsePast(flag, value string, now time.Time) (millis int64, _ error) {
	at, err := ParseTime(value)
	if err != nil {
		d, err := ParseDuration(strings.TrimSuffix(value, " ago"))
		if err != nil {
			return 0, usererror.Errorf("%s: %q is neither a time nor a duration: use the form 2026-09-01T12:00:00Z, or 90m for 90 minutes ago", flag, value)
		}
		at = now.Add(-d)
	}
	return max(at.UnixMilli(), 1), nil
}

// ParseTime parses a date, or a date and a time. Without a zone it is in UTC, as for kafka-consumer-groups.
func ParseTime(s string) (time.Time, error) {
	s = strings.Replace(s, " ", "T", 1)
	for _, clock := range []string{"T15:04:05", "T15:04", ""} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07"} {
			if at, err := time.Parse("2006-01-02"+clock+zone, s); err == nil {
				return at, nil
			}
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time: use the form 2026-09-01 or 2026-09-01T12:00:00Z", s)
}

var (
	isoDuration = regexp.MustCompile(`(?i)^P(\d+D)?(T(\d+H)?(\d+M)?(\d+(\.\d+)?S)?)?$`)
	withDays    = regexp.MustCompile(`^(?:(\d+)w)?(?:(\d+)d)?(.*)$`)
)

// maxDays is the longest duration in days. Longer ones do not fit into a time.Duration.
const maxDays = 100_000

// ParseDuration parses a duration like 90m, 1d12h or 2w. It also accepts the format of Kafka's tools, like PT1H.
func ParseDuration(s string) (time.Duration, error) {
	text := s
	if isoDuration.MatchString(s) {
		text = strings.NewReplacer("p", "", "t", "").Replace(strings.ToLower(s))
	}
	parts := withDays.FindStringSubmatch(text)
	if parts == nil || text == "" {
		return 0, durationError(s)
	}
	weeks, err := strconv.Atoi("0" + parts[1])
	days, err2 := strconv.Atoi("0" + parts[2])
	rest, err3 := time.ParseDuration("0s" + parts[3])
	total := time.Duration(weeks*7+days)*24*time.Hour + rest
	if err != nil || err2 != nil || err3 != nil || weeks > maxDays/7 || days > maxDays || total < 0 {
		return 0, durationError(s)
	}
	return total, nil
}

func durationError(s string) error {
	return fmt.Errorf("%q is not a duration: use the form 90m, 12h, 1d or PT1H", s)
}
