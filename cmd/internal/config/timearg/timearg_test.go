package timearg

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var now = time.Date(2027, 1, 2, 19, 0, 0, 0, time.FixedZone("JST", 9*3600)) // 10:00 UTC

func TestParse(t *testing.T) {
	for want, texts := range map[string][]string{
		"2026-09-01T00:00:00Z": {"2026-09-01", "2026/9/1", "Sep 1", "1 September 2026", "Sep 1, 2026", "2026-09-01Z", "2026-09-01 12:00 AM"},
		"2026-09-01T05:00:00Z": {"2026-09-01-05:00"},
		"2026-09-01T12:00:00Z": {
			"2026-09-01 12:00", "2026-09-01T12:00:00", "2026-09-01t12:00:00z", "2026-09-01 12:00:00 UTC", " 2026-09-01\u00a0 12:00 gmt\r\n",
			"2026-09-01T14:00:00+02:00", "2026-09-01T14:00:00+0200", "2026-09-01T14:00:00.000+02", "2026-09-01 17:30 +05:30", "2026-09-01 07:00 UTC-5",
			"2026-09-01T02:00-10:00", "2026-09-01 02:00:00-10:00", "2026-09-01 07:00:00-05", "2026-09-01 09:30 -02:30", "20260901T0700-0500", "Sep 1 12pm",
			"2026-09-01 14:00:00 +0200 CEST", "2026-09-01 12:00:00 +0000 UTC", "2026-09-01T14:00+02:00[Europe/Berlin]", "2026-09-01T12:00Z[UTC]",
			"2026-09-01 14:00 Europe/Berlin", "2026-09-01 14:00 CEST", "2026-09-01 5:00 am PDT", "2026-09-01 21:00 local", "2026-09-01 08:00 America/New_York",
			"1788264000000", `"1788264000000"`, "CreateTime:1788264000000", "1788264000", "@1788264000", "20260901T120000.000Z",
			"Sep 1 12:00:00", "Tue Sep  1 12:00:00 UTC 2026", "Tue Sep 1 02:00:00 PM CEST 2026", "Tue, 01 Sep 2026 12:00:00 GMT", "Sep 1, 2026, 12:00:00 PM",
			"Tue 2026-09-01 12:00:00 UTC", "Tue Sep 01 2026 14:00:00 GMT+0200 (Central European Summer Time)",
		},
		"2026-09-01T12:00:00.25Z":        {"2026-09-01T12:00:00.250", "[2026-09-01 12:00:00,250]", "1788264000250", "1788264000.25"},
		"2026-09-01T12:00:00.123456789Z": {"2026-09-01T12:00:00.123456789Z"},
		"2026-10-25T00:30:00Z":           {"2026-10-25 02:30 CEST"},
		"2026-10-25T01:30:00Z":           {"2026-10-25 02:30 CET"},
		"2026-12-26T11:33:57Z":           {"Dec 26 11:33:57"},
		"2027-01-01T23:50:00Z":           {"yesterday 23:50", "08:50 local", "Yesterday at 11:50pm"},
		"2027-01-01T11:00:00Z":           {"00:00 -11:00"}, // there it is still 1 January
		"2027-01-02T09:30:00Z":           {"09:30", "9:30", "09:30:00 UTC", "09:30:00.000Z", "today 10:30+01:00", "Jan 2 09:30", "30m", "30 min ago"},
		"2027-01-02T08:00:00Z":           {"2 hours ago", "2h", "2h ago", "2 Hours Ago", "now-2h", "PT2H", "1 hour and 60 minutes ago"},
		"2027-01-02T09:00:00Z":           {"9am", "9 AM UTC", "today 6pm local", "04:00 -05:00", "04:00:00-05:00", "04:00 UTC-05:00"},
		"2027-01-02T10:00:00Z":           {"now", "0s"},
		"2026-06-01T12:00:00Z":           {"Jun 1 12:00"},
		"2027-01-03T00:00:00Z":           {"Jan 3"}, // not last year's: the caller refuses the future
	} {
		for _, text := range texts {
			if got, err := Parse(text, now); err != nil || got.UTC().Format(time.RFC3339Nano) != want {
				t.Errorf("Parse(%q) = %v, %v; want %s", text, got.UTC(), err, want)
			}
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for want, texts := range map[string][]string{
		"is not a time":             {"", "noon", "2026-12", "2 months ago", "1M", "in 2 hours", "-2h", "9h30", "2026-09-01 12", "$SINCE", "Sep 2026", "Sep 1 0930", "9.30pm"},
		"is not in the calendar":    {"2026-13-01", "2026-02-29", "2026-09-00", "24:00", "12:60", "13:00 pm", "Feb 30"},
		"order of day and month":    {"01/02/2026", "17.12.2026", "1-2-26 12:00"},
		"is ambiguous: add a unit":  {"0", "-1", "90", "2026", "20260901", "178826400000", "1788264000000000"},
		"add the time of day":       {"yesterday", "today"},
		"unknown or ambiguous zone": {"09:30 CST", "09:30 IST", "09:30 Europe/Nowhere", "09:30+25", "09:30 UTC CET", "2026-09-01 noon", "09:30 -2 hours"},
		"may be a range": {
			"09:30-10:30", "09:30-10:00", "9:30-11", "09:30 -10:30", "09:30 - 10:30", "09:30–10:30", "09:30 to 10:30", "23:30-00:30", "9am-10", "9am-11am",
			"09:30:00-10:30:00", "09:30:00-10:30", "yesterday 09:00-10:00", "2026-09-01 09:00-10:00", "2026-09-01T09:30-10:30", "2026-09-01T14:00-15:00",
			"Sep 1-3", "2026-09-01-03", "2026-09-01 to 2026-09-02",
		},
		"wrong day of the week":  {"Mon Sep 1 12:00", "Friday, 2026-09-01"},
		"does not use CET":       {"2026-09-01 14:00 CET"},
		"when the clocks change": {"2026-10-25 02:30 Europe/Berlin", "2026-03-29 02:30 Europe/Berlin"},
	} {
		for _, text := range texts {
			if got, err := Parse(text, now); err == nil || !strings.Contains(err.Error(), want) || !strings.HasPrefix(err.Error(), strconv.Quote(text)) {
				t.Errorf("Parse(%q) = %v, %v; want an error with the input and %q", text, got, err, want)
			}
		}
	}
}

func TestParseReadsPrintedTimes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		at := now.Add(-time.Duration(rapid.Int64Range(0, 180*86400).Draw(t, "age")) * time.Second)
		zoned := at.In(time.FixedZone("", 900*rapid.IntRange(-48, 56).Draw(t, "offset")))
		for _, text := range []string{
			zoned.Format(time.RFC3339Nano), zoned.Format(time.RFC1123Z), zoned.String(), at.UTC().Format(time.UnixDate), at.UTC().Format("Jan 2 15:04:05"),
			strconv.FormatInt(at.UnixMilli(), 10), now.Sub(at).String(),
		} {
			if got, err := Parse(text, now); err != nil || !got.Equal(at) {
				t.Fatalf("Parse(%q) = %v, %v; want %v", text, got, err, at)
			}
		}
	})
}

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"90m": 90 * time.Minute, "1d": day, "1d12h": 36 * time.Hour, "2w": 14 * day, "1w1d1h": 8*day + time.Hour, "0s": 0,
		"PT1H": time.Hour, "P1D": day, "P1DT2H3M4.5S": day + 2*time.Hour + 3*time.Minute + 4500*time.Millisecond, "pt10m": 10 * time.Minute,
		"1000000h": 1_000_000 * time.Hour, "100000d": 100_000 * day, "1.5ms": 1500 * time.Microsecond, "2µs3ns": 2003, ".5h": 30 * time.Minute,
		"3 min 52 s": 232 * time.Second, "1 d": day, "1.5 days": 36 * time.Hour, "an hour": time.Hour, "1 hour, 5 minutes": 65 * time.Minute,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("ParseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "1", "d", "P", "PT", "P1M", "P1Y", "P1H", "1M", "1 month", "-5m", "1d-1h", "1,5h", "1h30", "tomorrow", "1000000d", "100000w",
		"99999999999999999999d", "100000d2000000h",
	} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("ParseDuration(%q) = %v; want an error", text, got)
		}
	}
}
